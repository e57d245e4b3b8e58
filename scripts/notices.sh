#!/bin/sh
# Prints the licences and notices of the third-party code in the binary for $GOOS and $GOARCH.
# "go mod vendor" collects them, including NOTICE files and the licences of single packages.
set -eu
cd "$(dirname "$0")/.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# section TITLE FILE
section() {
  printf '\n======== %s ========\n\n' "$1"
  cat "$2"
}

go mod vendor -o "$work/vendor"
go list -pgo=off -deps -f '{{with .Module}}{{if not .Main}}{{.Path}} {{.Version}}{{end}}{{end}}' ./cmd/sextant >"$work/modules"

echo "Sextant contains the following third-party software."
licence=$(go env GOROOT)/LICENSE
[ -e "$licence" ] || licence=$work/vendor/golang.org/x/sys/LICENSE # the same text; some distributions move Go's copy
section "The Go standard library, $(go env GOVERSION)" "$licence"
for licence in cluster/console/web/third_party/*/LICENSE; do section "${licence#*/third_party/}" "$licence"; done
sort -u "$work/modules" | while read -r module version; do
  cd "$work/vendor/$module"
  files=$(find . -type f ! -name '*.go' | grep -iE '/(licen[cs]e|copying|copyright|notice|patents)[^/]*$' | sort)
  [ -n "$files" ] || { echo "$module has no licence file" >&2; exit 1; }
  for file in $files; do section "$module $version: ${file#./}" "$file"; done
done
