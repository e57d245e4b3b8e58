#!/usr/bin/env bash
# Builds the release files: an archive for each platform, .deb and .rpm packages for Linux, and SHA256SUMS.
#
#   scripts/package.sh [--out DIR] [--no-pgo] [OS/ARCH ...]
#
# DIR (default: dist in the checkout) must be empty or missing.
set -euo pipefail
umask 022

usage() { echo "usage: scripts/package.sh [--out DIR] [--no-pgo] [{linux,darwin}/{amd64,arm64} ...]" >&2; exit 2; }

out=$(dirname "$0")/../dist pgo=auto platforms=
while [ $# -gt 0 ]; do
  case $1 in
    --out) [ $# -gt 1 ] || usage; out=$2; shift ;;
    --no-pgo) pgo=off ;;
    linux/amd64 | linux/arm64 | darwin/amd64 | darwin/arm64) platforms+=" $1" ;;
    *) usage ;;
  esac
  shift
done
mkdir -p "$out"
out=$(cd "$out" && pwd)
[ -z "$(ls -A "$out")" ] || { echo "$out is not empty" >&2; exit 1; }

cd "$(dirname "$0")/.."
. scripts/lib.sh
go_tool github.com/goreleaser/nfpm/v2/cmd/nfpm v2.45.2

stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT

build() { CGO_ENABLED=0 go build -pgo=$pgo -buildvcs=auto -ldflags=-w -o "$stage/sextant" ./cmd/sextant; }

echo "== building for this machine, to generate the completions"
build
version=$("$stage/sextant" version | awk 'NR == 1 { print $2 }')
mkdir "$stage/completions"
for shell in bash zsh fish; do "$stage/sextant" completion $shell >"$stage/completions/sextant.$shell"; done
cp -R LICENSE README.md CHANGELOG.md docs scripts/monitoring scripts/sextant*.service scripts/packaging/* "$stage"
sed -n '/^\[Unit\]/,$p' scripts/sextant.service | sed 's|/usr/local/bin/|/usr/bin/|' >"$stage/packaged.service"
for tool in archive standby; do sed 's|/usr/local/bin/|/usr/bin/|' scripts/sextant-$tool.service >"$stage/packaged-$tool.service"; done

for platform in ${platforms:-linux/amd64 linux/arm64 darwin/amd64 darwin/arm64}; do
  os=${platform%/*} arch=${platform#*/}
  echo "== $platform"
  GOOS=$os GOARCH=$arch build
  tar -czf "$out/sextant_${version}_${os}_$arch.tar.gz" --owner=root:0 --group=root:0 -C "$stage" \
    sextant LICENSE README.md CHANGELOG.md docs completions monitoring redis.conf sextant{,-archive,-standby}.service
  [ "$os" = linux ] || continue
  for format in deb rpm; do
    (cd "$stage" && VERSION=$version ARCH=$arch nfpm package --packager $format --target "$out")
  done
done

cd "$out"
if have sha256sum; then sha256sum sextant*; else shasum -a 256 sextant*; fi | tee SHA256SUMS
