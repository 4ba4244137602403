# shellcheck shell=bash disable=SC2154
# The container image. tools/release sources this file. The format is the OCI image layout, in one tar file.

# Unpacks Debian's static busybox in $scratch/busybox, and lists its sources in $scratch/busybox.sources.
unpack_busybox() {
    local wanted downloads
    [ ! -d "$scratch/busybox" ] || return 0
    wanted=$(apt-cache policy busybox-static | sed -n 's/^ *Candidate: \([0-9].*\)/=\1/p')
    downloads=$(downloads_of deb "busybox-static$wanted")
    dpkg-deb -x "$downloads"/*.deb "$scratch/busybox"
    # shellcheck disable=SC2016
    dpkg-deb -W --showformat '${source:Package} (= ${source:Version}), ${Built-Using}' "$downloads"/*.deb |
        tr -d ' ()' | tr , '\n' | grep . >"$scratch/busybox.sources"
}

# fill_image_root DIRECTORY: the three programs, their licences, and the shell that `consume --exec` needs.
fill_image_root() {
    local root=$1 applet terminal licences=usr/local/share/doc/walrus/licenses
    mkdir -p "$root"/{bin,data,dev,etc/walrus,proc,root,run,sys,usr/local/bin,$licences}
    mkdir -m 1777 "$root/tmp"
    cp "$tree"/bin/* "$root/usr/local/bin"
    cp -r "$tree"/share/doc/walrus/licenses/. "$root/$licences"
    cp LICENSE "$root/$licences/.."

    unpack_busybox
    cp "$(find "$scratch/busybox" -type f -path '*/bin/busybox')" "$root/bin"
    for applet in $("$root/bin/busybox" --list); do
        [ "$applet" = busybox ] || ln -s busybox "$root/bin/$applet"
    done
    cp "$scratch/busybox/usr/share/doc/busybox-static/copyright" "$root/$licences/busybox"
    tr '=' ' ' <"$scratch/busybox.sources" | sort -u -o "$root/$licences/VERSIONS" - "$root/$licences/VERSIONS"

    # For `walrus top` and the prompt of walrus-cli.
    for terminal in xterm xterm-256color screen screen-256color tmux tmux-256color linux vt100 dumb; do
        install -D -m 644 "$(dpkg -L ncurses-base | grep -m 1 "/terminfo/./$terminal$")" \
            "$root/usr/share/terminfo/${terminal:0:1}/$terminal"
    done
    # For TZ. Nobody needs the copies in posix/, or those with leap seconds in right/.
    cp -r /usr/share/zoneinfo "$root/usr/share"
    rm -rf "$root"/usr/share/zoneinfo/{localtime,posix,right}
    cp /usr/share/doc/tzdata/copyright "$root/$licences/tzdata"
    printf '%s\n' root:x:0:0::/root:/bin/sh nobody:x:65534:65534::/:/bin/false >"$root/etc/passwd"
    printf '%s\n' root:x:0: nogroup:x:65534: >"$root/etc/group"
    printf '%s\n' '127.0.0.1 localhost' '::1 localhost' >"$root/etc/hosts"
}

digest_of() {
    sha256sum "$1" | cut -d ' ' -f 1
}

# add_blob FILE TYPE: copies the file into the layout, and prints the members of its descriptor.
add_blob() {
    local digest
    digest=$(digest_of "$1")
    cp "$1" "$scratch/layout/blobs/sha256/$digest"
    echo "\"mediaType\": \"application/vnd.oci.image.$2\", \"digest\": \"sha256:$digest\", \"size\": $(stat -c %s "$1")"
}

build_image() {
    local architecture layer config manifest
    stage_programs
    say "building the image"
    fill_image_root "$scratch/root"
    mkdir -p "$scratch/layout/blobs/sha256"
    architecture=$(dpkg --print-architecture | sed 's/64el$/64le/')

    # /tmp must stay writable for all.
    pack "$scratch/root" --mode=u+w,a+rX . >"$scratch/layer"
    gzip -n -k "$scratch/layer"
    layer=$(add_blob "$scratch/layer.gz" layer.v1.tar+gzip)

    cat >"$scratch/config" <<END
{"architecture": "$architecture", "os": "linux", "created": "$(date -u -d "@$SOURCE_DATE_EPOCH" +%FT%TZ)",
 "config": {"Env": ["PATH=/usr/local/bin:/bin", "WALRUS_DATA_DIR=/data"], "Cmd": ["walrus", "--help"], "WorkingDir": "/",
  "Labels": {"org.opencontainers.image.title": "walrus", "org.opencontainers.image.version": "$version"}},
 "rootfs": {"type": "layers", "diff_ids": ["sha256:$(digest_of "$scratch/layer")"]}}
END
    config=$(add_blob "$scratch/config" config.v1+json)

    cat >"$scratch/manifest" <<END
{"schemaVersion": 2, "mediaType": "application/vnd.oci.image.manifest.v1+json", "config": {$config}, "layers": [{$layer}]}
END
    manifest=$(add_blob "$scratch/manifest" manifest.v1+json)

    echo '{"imageLayoutVersion": "1.0.0"}' >"$scratch/layout/oci-layout"
    cat >"$scratch/layout/index.json" <<END
{"schemaVersion": 2, "manifests": [{$manifest, "annotations":
 {"org.opencontainers.image.ref.name": "$version", "io.containerd.image.name": "localhost/walrus:$version"}}]}
END
    # Docker's own format needs only this file besides.
    cat >"$scratch/layout/manifest.json" <<END
[{"Config": "blobs/sha256/$(digest_of "$scratch/config")", "RepoTags": ["localhost/walrus:$version"],
  "Layers": ["blobs/sha256/$(digest_of "$scratch/layer.gz")"]}]
END
    pack "$scratch/layout" blobs index.json manifest.json oci-layout >"$scratch/new"
    mv "$scratch/new" "$output/$name.oci.tar"
}
