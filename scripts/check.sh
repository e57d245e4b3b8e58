#!/usr/bin/env bash
# Runs the static checks: all of them, or the named ones.
#
#   scripts/check.sh [format] [vet] [lint] [api] [cross]
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/lib.sh

golangci_lint_version=v2.12.2

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

check_format() { gofmt -l . >"$work/unformatted" && ! grep . "$work/unformatted"; }

check_vet() { go vet ./...; }

# Lints the files added since the first release, including tests and uncommitted files.
check_lint() {
  local release=${releases%%$'\n'*}
  have_release "$release" || { skip "golangci-lint: the git history lacks release $release"; return; }
  go_tool github.com/golangci/golangci-lint/v2/cmd/golangci-lint $golangci_lint_version conda || return
  local file
  { git diff --name-only --find-renames --diff-filter=A "$(commit_of "$release")" -- '*.go' && git ls-files --others --exclude-standard '*.go'; } >"$work/added" || return
  [ -s "$work/added" ] || return 0
  while read -r file; do diff -u -L /dev/null -L "b/$file" /dev/null "$file" || true; done <"$work/added" >"$work/added.patch"
  sed 's|^|./|; s|/[^/]*$||' "$work/added" | sort -u | grep -v -e ^./scripts/ -e /testdata/ |
    xargs golangci-lint run --allow-parallel-runners --new-from-patch "$work/added.patch" --whole-files &&
    (cd scripts/apicheck && golangci-lint run --allow-parallel-runners) # a module of its own
}

# Fails if a program written against a release's exported Go API would no longer compile.
check_api() {
  local release status=0
  go -C scripts/apicheck test . || return
  for release in $releases; do
    have_release "$release" || { skip "apidiff: the git history lacks release $release"; continue; }
    unpack_release "$release" "$work/$release" && go -C scripts/apicheck run . "$work/$release" "$PWD" ||
      { echo "The API is not compatible with release $release."; status=1; }
  done
  return $status
}

# The binaries are not run, so they are built without optimization, which is faster.
check_cross() {
  local os
  for os in linux darwin; do
    GOOS=$os GOARCH=arm64 CGO_ENABLED=0 go build -gcflags='all=-N -l -dwarf=false' ./... || { echo "$os/arm64 does not build"; return 1; }
  done
}

[ $# -gt 0 ] || set -- format vet lint api cross
failed=
for name; do
  have "check_$name" || { echo "unknown check: $name" >&2; exit 2; }
  echo "== check: $name"
  "check_$name" || failed+=" $name"
done
[ -z "$failed" ] || { echo "FAILED checks:$failed" >&2; exit 1; }
