#!/bin/bash
# Runs every feature of the tarball in a tree that has only busybox, and runs the image in namespaces.
#
#   release.sh [DIRECTORY]     tests the files that tools/release has put there; by default it builds them first
#
# It needs root, and the build needs a Debian mirror. The clients curl and kcat, and the name server, run outside the tree.
# shellcheck disable=SC2016 # the tree's shell expands its commands
# shellcheck disable=SC2317 # `eventually` and the loop at the end call the functions
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../fs/lib.sh"
top=$(cd "$(dirname "$0")/../.." && pwd)
is_root || skip "chroot needs root"

# The tests mount file systems and use fixed ports, so they run only in namespaces of their own.
if [ "${1-}" != --isolated ]; then
    "$top/tools/install-packages" release-test || exit 69
    [ $# -gt 0 ] || "$top/tools/release" tarball image || exit 1
    exec "$top/tests/isolate" bash "$0" --isolated "$(realpath "${1:-$top/build-release}")" "$(readlink /proc/self/ns/mnt)"
fi
[ "$(readlink /proc/self/ns/mnt)" != "$3" ] || skip "this machine allows no namespaces"
export PATH=/usr/sbin:/usr/bin:/sbin:/bin:$PATH
files=$2
name=walrus-$(dpkg-parsechangelog -l "$top/debian/changelog" -S Version)-linux-$(uname -m)
WALRUSFS=true setup
cd "$WORK" || exit 99
root=$WORK/root
trap 'umount --lazy "$root"; cleanup' EXIT

# inside SCRIPT: runs it in the tree's /work, with the tree's shell.
inside() {
    timeout "$PATIENCE" chroot "$root" /bin/env -i PATH=/usr/local/bin:/bin TERM=xterm /bin/sh -ec "cd /work; $1"
}

# prints WANTED SCRIPT: the script succeeds and prints these words.
prints() {
    inside "$2" >printed 2>said || fail "exit code $? of: $2"$'\n'"$(tail -n 20 said)"
    expect "$2" "$1" "$(xargs <printed)"
}

create_tree() {
    local applet device
    mkdir "$root" && mount --bind "$root" "$root" || exit 99
    mkdir -p "$root"/{bin,dev,etc,proc,tmp,usr/local,work/mnt}
    # This machine's busybox may need a C library. The image has a static one.
    tar -xf "$files/$name.oci.tar" -O "$(tar -xOf "$files/$name.oci.tar" manifest.json | jq -r '.[0].Layers[0]')" |
        tar -xz -C "$root" ./bin/busybox || exit 1
    "$root/bin/busybox" tar -xzf "$files/$name.tar.gz" -C "$root/usr/local" --strip-components=1 || exit 1
    for applet in $("$root/bin/busybox" --list); do
        [ "$applet" = busybox ] || ln -s busybox "$root/bin/$applet"
    done
    for device in fuse null urandom; do
        touch "$root/dev/$device" && mount --bind "/dev/$device" "$root/dev/$device" || exit 99
    done
    mount -t proc proc "$root/proc" || exit 99
}

# Another distribution has other modules for names and for TLS. Here each of them crashes the program that loads it.
plant_modules() {
    local module
    mkdir -p "$root"/usr/lib/ssl
    echo '__attribute__((constructor)) static void crash(void) { __builtin_trap(); }' |
        cc -shared -fPIC -nostdlib -x c - -o "$root/usr/lib/crash.so" || exit 99
    for module in libnss_{resolve,myhostname,systemd,files,dns}.so.2; do
        ln -s crash.so "$root/usr/lib/$module"
    done
    printf '%s\n' 'hosts: resolve [!UNAVAIL=return] myhostname' 'passwd: systemd' 'group: systemd' >"$root/etc/nsswitch.conf"
    printf '%s\n' 'openssl_conf = init' '[init]' 'providers = providers' '[providers]' 'other = other' '[other]' \
        'module = /usr/lib/crash.so' 'activate = 1' >"$root/usr/lib/ssl/openssl.cnf"
}

test_contents() {
    local file
    (cd "$files" && sha256sum --quiet -c SHA256SUMS) || fail "SHA256SUMS"
    prints "" 'cd /usr/local && sha256sum -c -s share/walrus/SHA256SUMS'
    expect "libraries in the tree" "" "$(find "$root" -xdev -name '*.so*')"
    for file in man/man1/walrus.1 man/man8/walrusfs.8 doc/walrus/{LICENSE,CHANGELOG,docs/tutorial.md} \
        doc/walrus/licenses/{NOTICE,VERSIONS,glibc,fuse3,raft,libmicrohttpd,libseccomp,libzstd,common/LGPL-2.1}; do
        [ -s "$root/usr/local/share/$file" ] || fail "the tarball lacks $file"
    done
    python3 "$top/tests/structure/test_links.py" "$root/usr/local/share/doc/walrus" || fail "the manual has dead links"
    expect "files that name the build directory" "" "$(grep -rlF "$top/" "$root/usr/local")"
}

test_mount() {
    prints "order-17 order-18 order-17" 'walrusfs data mnt; printf "order-17\norder-18\n" >>mnt/orders
        cat mnt/orders; walrus consume -n 1 ./mnt/orders; walrus umount mnt; ! grep /work/mnt /proc/mounts'
    prints order-18 'walrus -D data consume orders; walrus -D data check >/dev/null'
}

test_restart() {
    prints "a b" 'walrusfs data mnt -o transport=plain; exec 3>>mnt/restarted; echo a >&3; old=$(cat data/lock)
        walrus restart mnt >/dev/null 3>&-; [ "$old" != "$(cat data/lock)" ]
        echo b >&3; exec 3>&-; cat mnt/restarted; walrus umount mnt'
}

test_revive() {
    prints "a b" 'walrusfs data mnt -o revive; exec 3>>mnt/revived; echo a >&3
        old=$(grep -o "[0-9]*" data/lock | head -n 1); kill -9 $old; while [ -e /proc/$old ]; do sleep 0.1; done
        echo b >&3; exec 3>&-; cat mnt/revived; walrus umount mnt'
}

test_compression() {
    inside 'seq 100000 | walrus -D packed produce numbers && walrus -D packed --json compress' 2>said >printed
    expect "compression saves space" true "$(jq '.saved_bytes > 0' printed)"
    prints "$(seq 100000 | md5sum | xargs)" 'walrus -D packed cat numbers | md5sum'
}

test_grep() {
    prints "99999" 'walrus -D packed grep -E "^9{5}$" numbers'
}

test_exec() {
    prints "GOOD bad" 'walrusfs data mnt; printf "good\nbad\n" >>mnt/jobs
        walrus -D mnt group create workers --max-deliveries 1 --dead-letter failed >/dev/null
        walrus consume --group workers --exec "grep good | tr a-z A-Z | grep ." ./mnt/jobs || [ $? = 1 ]
        cat mnt/failed; walrus umount mnt'
}

test_http() {
    prints "" 'walrusfs data mnt -o metrics=in-hosts.test:9464; echo a >>mnt/watched'
    fetch() { curl --silent --show-error --fail --noproxy '*' "http://127.0.0.1:9464$1"; }
    fetch /metrics | grep -q '^walrus_.*topic="watched"' || fail "/metrics lacks the topic"
    fetch / | grep -q '<script src="status.js"' || fail "there is no status page"
    shows_topic() { fetch /status.json | grep -q '"topic":"watched"'; }
    eventually shows_topic || fail "the status page lacks the topic"
    fetch /healthz >/dev/null || fail "/healthz"
    prints "" 'walrus umount mnt'
}

# With the cluster key, the server and its clients use TLS. The names come from /etc/hosts and from DNS.
test_tls_and_names() {
    prints "" 'walrus cluster key key >/dev/null; umask 077
        walrus credential create app --cluster-key key --rights read,write,admin >app
        walrus serve --background -D served --client-host in-hosts.test --cluster-key key --require-credential >server'
    prints "a a b" 'walrusfs walrus://in-dns.test:8080 mnt -o credential=app; echo a >>mnt/t; cat mnt/t; walrus umount mnt
        walrus-cli --addr in-dns.test:8080 --credential app put t b
        walrus -D walrus://in-hosts.test:8080 --credential app cat t'
    refused "cannot resolve" inside 'walrus-cli --addr unknown.test:8080 metrics'
    inside 'walrus-cli --addr in-hosts.test:8080 put t c' >/dev/null 2>&1 && fail "the server admits a client without TLS"
    stop_tree_server
}

stop_tree_server() {
    kill "$(<"$root/work/server")"
    eventually process_has_exited "$(<"$root/work/server")"
}

test_kafka() {
    local codec identity secret
    openssl req -x509 -newkey ed25519 -nodes -subj /CN=localhost -addext subjectAltName=DNS:localhost \
        -keyout "$root/work/key.pem" -out "$root/work/cert.pem" 2>/dev/null
    prints "" 'walrus serve --background -D kafka --cluster-key key --require-credential --kafka-port 9093 \
        --kafka-advertise-host localhost --kafka-cert cert.pem --kafka-key key.pem >server'
    . "$root/work/app"
    local kcat=(timeout "$PATIENCE" kcat -q -b localhost:9093 -X security.protocol=SASL_SSL -X sasl.mechanism=SCRAM-SHA-256
        -X "ssl.ca.location=$root/work/cert.pem" -X "sasl.username=$identity" -X "sasl.password=$secret")
    # A client compresses only a batch that shrinks.
    seq -f 'a line that compresses well %g' 200 >lines
    for codec in none gzip snappy lz4 zstd; do
        "${kcat[@]}" -P -z "$codec" -t "$codec" <lines || fail "produce with $codec"
        prints "$(xargs <lines)" "walrus -D kafka cat $codec"
    done
    same "what Kafka consumes" lines <("${kcat[@]}" -C -e -t zstd)
    stop_tree_server
}

# The nodes know each other by name. One is killed, and the other two go on.
test_three_nodes() {
    local node
    for node in 1 2 3; do
        prints "" "mkdir mnt$node; walrus serve -D node$node --node-id $node --mount mnt$node --cluster-key key \
            --port 808$node --raft-host 127.0.0.1 --raft-port 600$node --raft-advertise-host in-dns.test \
            $(echo --initial-peer=in-dns.test:600{1,2,3}) >node$node.log 2>&1 & echo \$! >pid$node"
    done
    eventually inside 'walrus cluster status --wait node1 && test -e mnt1/.walrus -a -e mnt2/.walrus -a -e mnt3/.walrus'
    prints "a a b" 'echo a >>mnt1/t; cat mnt3/t; kill -9 $(cat pid1); echo b >>mnt2/t; cat mnt3/t'
    prints "" 'for node in 1 2 3; do walrus umount mnt$node; done'
    grep -q 'with TLS' "$root/work/node2.log" || fail "the nodes do not use TLS"
}

# `cluster down` also removes the dead mount of a killed node.
test_cluster_up() {
    prints a 'walrus cluster up demo >/dev/null; echo a >>demo/mnt1/t; cat demo/mnt2/t
        kill -9 $(grep -o "[0-9]*" demo/data3/lock | head -n 1); while [ -e demo/mnt3/t ]; do sleep 0.1; done
        walrus cluster down demo >/dev/null; ! grep /work/demo /proc/mounts'
}

# The driver needs Python, which the tree lacks.
test_bench() {
    prints 69 'walrus bench jobs 2>said || echo $?; grep -q "need Python" said'
    "$root/usr/local/bin/walrus" bench cluster --runs=1 --duration=10ms --no-nats --dir="$WORK" single >printed 2>said ||
        fail "the benchmarks: $(cat said)"
    grep -q 'bare libraft' printed || fail "the benchmarks printed $(cat printed)"
}

test_uninstall() {
    touch "$root/usr/local/bin/other"
    prints "/usr/local/bin/other" '/usr/local/libexec/walrus/uninstall >/dev/null
        find /usr/local ! -type d -o -name "*walrus*"'
}

# container CAPABILITIES [COMMAND...]: runs the unpacked image, without a runtime's cgroups, seccomp or AppArmor.
container() {
    local capabilities=$1 variables command
    readarray -t variables < <(jq -r '.process.env[]' bundle/config.json)
    readarray -t command < <(jq -r '.process.args[]' bundle/config.json)
    [ $# = 1 ] || command=("${@:2}")
    timeout "$PATIENCE" unshare --mount --pid --net --ipc --uts --fork --kill-child sh -ec '
        mount --bind bundle/rootfs bundle/rootfs && mount --bind volume bundle/rootfs/data && cd bundle/rootfs
        mount -t proc proc proc && mount -t tmpfs -o mode=755 tmpfs dev
        for device in fuse null urandom; do touch dev/$device && mount --bind /dev/$device dev/$device; done
        exec setpriv --bounding-set "-all,+sys_chroot$0" chroot . /bin/env -i "$@"' \
        "$capabilities" "${variables[@]}" "${command[@]}"
}

# umoci checks the digests, and derives the container's settings from the image.
test_image() {
    mkdir layout volume
    tar -xf "$files/$name.oci.tar" -C layout
    umoci unpack --image "layout:$(umoci ls --layout layout)" bundle || { fail "umoci cannot unpack the image"; return; }
    expect "the mode of /tmp" 1777 "$(stat -c %a bundle/rootfs/tmp)"
    container '' | grep -q '^Usage: walrus' || fail "the image's default command"
    expect "without privileges" A "$(container '' sh -c 'echo a | walrus produce t && walrus consume --exec "tr a A" t')"
    expect "a time zone" "01:00 a" "$(container '' env TZ=Europe/Berlin sh -c 'date -d @0 +%R &&
        walrus cat -o yesterday t' | xargs)"
    expect "a mount in the container" "a b" "$(container ,+sys_admin sh -c 'mkdir /queue &&
        walrusfs -o revive /data /queue && echo b >>/queue/t && cat /queue/t && walrus umount /queue' | xargs)"
}

create_tree
test_contents
test_mount
plant_modules
echo '127.0.0.1 localhost in-hosts.test' >"$root/etc/hosts"
echo 'nameserver 127.0.0.1' >"$root/etc/resolv.conf"
dnsmasq --conf-file=/dev/null --no-resolv --no-hosts --pid-file= --listen-address=127.0.0.1 --bind-interfaces \
    --local=/test/ --host-record=in-dns.test,127.0.0.1 || exit 99
for part in restart revive compression grep exec http tls_and_names kafka three_nodes cluster_up bench uninstall image; do
    echo "== $part"
    "test_$part"
done
finish
