#!/usr/bin/env bash
# Lets a release write its files, and packs them as integration/stored/testdata/VERSION.tar.zst. Run it once for each release, after
# adding that release to scripts/releases.txt. It refuses to replace an archive.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/lib.sh

read -r release _ < <(tail -1 scripts/releases.txt)
archive=integration/stored/testdata/$release.tar.zst
[ ! -e "$archive" ] || { echo "$archive exists, and an archive is never regenerated." >&2; exit 1; }

src=$(mktemp -d)
trap 'rm -rf "$src"' EXIT
unpack_release "$release" "$src"
cp integration/stored/testdata/embedhost/main.go "$src/embedhost.go"
go -C "$src" build -o embedhost embedhost.go

go test -tags integration -count=1 -run '^TestWriteArchive$' ./integration/stored \
  -stored.write="$release" -stored.server="$(scripts/release-binary.sh)" -stored.embedhost="$src/embedhost"
ls -l "$archive"
