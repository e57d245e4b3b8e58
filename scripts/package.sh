#!/usr/bin/env bash
# Builds the release files: an archive for each platform, .deb and .rpm packages for Linux, and SHA256SUMS.
#
#   scripts/package.sh [--out DIR] [--no-pgo] [--tag TAG] [--chart IMAGE] [OS/ARCH ...]
#
#   --out DIR      must be empty or missing; by default dist in the checkout
#   --tag TAG      builds that release, such as v1.2.0, and fails if the source has another version
#   --chart IMAGE  also packages the Helm chart, with IMAGE as the default of image.repository
set -euo pipefail
umask 022

usage() {
  echo "usage: scripts/package.sh [--out DIR] [--no-pgo] [--tag TAG] [--chart IMAGE] [{linux,darwin}/{amd64,arm64} ...]" >&2
  exit 2
}

out=$(dirname "$0")/../dist pgo=auto tag='' image='' platforms=
while [ $# -gt 0 ]; do
  case $1 in
    --out) [ $# -gt 1 ] || usage; out=$2; shift ;;
    --tag) [ -n "${2:-}" ] || usage; tag=$2; shift ;;
    --chart) [ -n "${2:-}" ] || usage; image=$2; shift ;;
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
go_tool github.com/goreleaser/nfpm/v2/cmd/nfpm v2.48.0 # the next releases need an untagged dependency, which module proxies can refuse
[ -z "$image" ] || install_renderers

stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT

build() {
  CGO_ENABLED=0 go build -pgo=$pgo -buildvcs=auto -ldflags="-w -X $(go list -m)/cluster/node/internal/config.tag=$tag" \
    -o "$stage/sextant" ./cmd/sextant
}

echo "== building for this machine, to generate the completions"
build
version=$("$stage/sextant" version | awk 'NR == 1 { print $2 }')
if [[ -n $tag && ($tag != "v$version" || $version == *-dev) ]]; then
  echo "The tag is $tag, but this source is for v${version%-dev}. See nextRelease in cluster/node/internal/config/version.go." >&2
  exit 1
fi
mkdir "$stage/completions"
for shell in bash zsh fish; do "$stage/sextant" completion $shell >"$stage/completions/sextant.$shell"; done
cp -R LICENSE README.md CHANGELOG.md docs scripts/monitoring scripts/sextant*.service scripts/packaging/* "$stage"
sed -n '/^\[Unit\]/,$p' scripts/sextant.service | sed 's|/usr/local/bin/|/usr/bin/|' >"$stage/packaged.service"
for tool in archive standby; do sed 's|/usr/local/bin/|/usr/bin/|' scripts/sextant-$tool.service >"$stage/packaged-$tool.service"; done

for platform in ${platforms:-linux/amd64 linux/arm64 darwin/amd64 darwin/arm64}; do
  os=${platform%/*} arch=${platform#*/}
  echo "== $platform"
  GOOS=$os GOARCH=$arch build
  GOOS=$os GOARCH=$arch scripts/notices.sh >"$stage/THIRD_PARTY_NOTICES"
  tar -czf "$out/sextant_${version}_${os}_$arch.tar.gz" --owner=root:0 --group=root:0 -C "$stage" \
    sextant LICENSE THIRD_PARTY_NOTICES README.md CHANGELOG.md docs completions monitoring redis.conf sextant{,-archive,-standby}.service
  [ "$os" = linux ] || continue
  for format in deb rpm; do
    (cd "$stage" && VERSION=$version ARCH=$arch nfpm package --packager $format --target "$out")
  done
done

if [ -n "$image" ]; then
  echo "== the Helm chart"
  cp -RL scripts/helm/sextant "$stage/chart" # the chart links to files outside its directory
  sed "s|^  repository: sextant\$|  repository: $image|" scripts/helm/sextant/values.yaml >"$stage/chart/values.yaml"
  grep -qxF "  repository: $image" "$stage/chart/values.yaml" || { echo "cannot set image.repository in values.yaml" >&2; exit 1; }
  helm package --version "$version" --app-version "$version" --destination "$out" "$stage/chart"
fi

cd "$out"
if have sha256sum; then sha256sum sextant*; else shasum -a 256 sextant*; fi | tee SHA256SUMS
