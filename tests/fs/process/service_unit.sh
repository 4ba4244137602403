#!/bin/bash
# systemd understands walrusfs@.service, and can enable it as docs/running.md does.
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../lib.sh"
: "${SYSTEMD_UNIT:?}"
command -v systemd-analyze >/dev/null || skip "no systemd-analyze"
systemctl --version >/dev/null 2>&1 || skip "no systemctl"
setup

sed "s|^ExecStart=[^ ]*|ExecStart=$WALRUSFS|" "$SYSTEMD_UNIT" >"$WORK/walrusfs@.service"
message=$(systemd-analyze --man=no verify "$WORK/walrusfs@.service" 2>&1) || fail "systemd-analyze verify: $message"
grep "walrusfs@" <<<"$message" && fail "systemd-analyze verify warns about the unit"

# No manager runs here, so the unit is enabled below a directory.
mkdir -p "$WORK/root/usr/lib/systemd/system"
cp "$SYSTEMD_UNIT" "$WORK/root/usr/lib/systemd/system/walrusfs@.service"
enable=$(sed -n 's/^systemctl enable --now walrusfs/walrusfs/p' "$FS_TESTS/../../docs/running.md")
systemctl --root="$WORK/root" enable "$enable" 2>"$WORK/message" || fail "systemctl enable $enable: $(cat "$WORK/message")"
[ -L "$WORK/root/etc/systemd/system/multi-user.target.wants/$enable.service" ] || fail "$enable is not enabled"
finish
