#!/bin/bash
# tests/lint/run fails on a fault that each linter must find, and its list of exempt files follows moves and cannot grow.
# Without --all, clang-tidy still reads every new or changed file.
set -eu
unset WALRUS_TEST_ALL
top=$(cd "$(dirname "$0")/../.." && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
mkdir -p tests/lint build
cp "$top/.clang-format" "$top/.clang-tidy" .
cp "$top/tests/lint/run" tests/lint
printf '%s\n' old.sh tests/lint/run >tests/lint/exempt.txt
echo old-layout.h >tests/lint/older-layout.txt
echo "[{\"directory\": \"$work\", \"file\": \"a.c\", \"command\": \"cc -c a.c\"}]" >build/compile_commands.json

# finds TEXT [ARGUMENT]...: lint fails and says TEXT
finds() {
    local text=$1 status=0
    shift
    tests/lint/run "$@" >"$work/build/said" 2>&1 || status=$?
    if [ $status != 1 ] || ! grep -qF -- "$text" "$work/build/said"; then
        cat "$work/build/said"
        echo "FAIL: expected exit status 1 and '$text', got $status"
        exit 1
    fi
}

# Without git, as in a source tarball.
printf '#!/bin/sh\ncd /tmp\n' >old.sh
tests/lint/run
cp old.sh script
printf 'int f(void)\n{\n    int *p = 0;\n    return *p;\n}\n' >a.c
printf 'int  g(void);\n' >b.h
printf 'import os\n' >tests/c.py
printf 'def f(x):\n    return x\n' >d.py
finds '5 checks failed'
for text in 'script:2:1' 'core.NullDereference' 'b.h:1:4' 'tests/c.py:1:1: F401' 'd.py:1: error'; do
    grep -qF "$text" build/said || { cat build/said; echo "FAIL: no '$text'"; exit 1; }
done
rm script a.c b.h tests/c.py d.py

command -v git >/dev/null || exit 0
export GIT_CONFIG_GLOBAL=/dev/null GIT_CONFIG_NOSYSTEM=1
commit() {
    git add old* tests
    git -c user.name=test -c user.email=test@localhost commit -qam change
}
git init -q 2>/dev/null
commit
sed -i "s/^LAST_UNCHECKED_COMMIT = .*/LAST_UNCHECKED_COMMIT = \"$(git rev-parse HEAD)\"/" tests/lint/run
git mv old.sh old-moved.sh
commit
tests/lint/run old-moved.sh
finds 'old.sh has moved'
tests/lint/run --update
tests/lint/run
cp old-moved.sh new.sh
echo new.sh >>tests/lint/exempt.txt
finds 'new.sh:2:1'
finds 'may only shrink'

rm new.sh
tests/lint/run --update

# Of a file with an older layout, only the changed lines are formatted.
printf 'int  kept(void);\n\nint edited(void);\n' >old-layout.h
commit
sed -i "s/^OLDER_LAYOUT_COMMIT = .*/OLDER_LAYOUT_COMMIT = \"$(git rev-parse HEAD)\"/" tests/lint/run
tests/lint/run old-layout.h
sed -i 's/int edited/int  edited/' old-layout.h
finds old-layout.h:3:4 old-layout.h
tests/lint/run --fix old-layout.h
git diff --exit-code old-layout.h

# Each C file has a fault, so the findings tell which files clang-tidy read.
mkdir old-c
for name in same moved edited; do
    printf '#include "stddef.h"\n\nint %s(void)\n{\n    int *p = 0;\n    return *p;\n}\n' $name >old-c/$name.c
done
git add .clang-tidy
commit
sed -i "s/^LAST_TIDY_COMMIT = .*/LAST_TIDY_COMMIT = \"$(git rev-parse HEAD)\"/" tests/lint/run
git mv old-c old-d
sed -i s/stddef/stdint/ old-d/moved.c
sed -i 's/return /return 1 + /' old-d/edited.c
commit
printf 'int f(void)\n{\n    int *q = 0;\n    return *q;\n}\n' | tee added.c >untracked.c
git add added.c
commit

# reads NAMES [OPTION]
reads() {
    local names
    names=$(tests/lint/run "${@:2}" | sed -n 's,.*/\(.*\)\.c:.* error: .*NullDereference.*,\1,p' | sort | xargs)
    [ "$names" = "$1" ] || { echo "FAIL: line ${BASH_LINENO[0]}: clang-tidy read '$names' and not '$1'"; exit 1; }
}
everything='added edited moved same untracked'
reads "$everything" --all
WALRUS_TEST_ALL=1 reads "$everything"
reads 'added edited untracked'
finds NullDereference old-d/same.c
echo '# new rules' >>.clang-tidy
reads "$everything"
git checkout -q .clang-tidy
sed -i 's/^LAST_TIDY_COMMIT = .*/LAST_TIDY_COMMIT = "0000000"/' tests/lint/run
reads "$everything"
