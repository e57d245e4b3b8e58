#!/usr/bin/env bash
# Runs the static checks: the named ones, or all except vuln, which downloads the Go vulnerability database.
#
#   scripts/check.sh [format] [vet] [mutants] [lint] [shell] [js] [python] [java] [rust] [workflows] [cross] [vuln]
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/lib.sh

golangci_lint_version=v2.16.0
actionlint_version=v1.7.12
govulncheck_version=v1.11.0
ruff_version=0.17.9
eslint_packages=(eslint@10.17.0 @eslint/js@10.0.1 globals@17.16.0)

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

check_format() { gofmt -l . >"$work/unformatted" && ! grep . "$work/unformatted"; }

check_vet() { go vet -tags integration,memory ./...; }

# Fails if a patch in scripts/mutants no longer applies. scripts/soak.sh checks that the tests catch each one.
check_mutants() {
  local patch status=0
  for patch in scripts/mutants/*.patch; do
    git apply --check "$patch" || { echo "Update $patch, and run scripts/soak.sh mutants $(basename "$patch" .patch)."; status=1; }
  done
  return $status
}

# The files of release 0.1.0 are exempt from the linters, also in the directories to which they have moved.
first_release=4cd26b3
exempt_files() {
  git ls-tree -r --name-only $first_release | sed -E 's#^cluster/(manage|local)/#cluster/tools/\1/#; s#^cluster/watch/#cluster/sentinel/watch/#'
}

# list_added PATHSPEC... writes the files that the linters check to $work/added, including uncommitted ones. It fails if there is none.
list_added() {
  exempt_files >"$work/exempt" || { echo "The linters need the git history." >&2 && exit 1; }
  { git diff --name-only --find-renames --diff-filter=A $first_release -- "$@" && git ls-files --others --exclude-standard -- "$@"; } >"$work/new" || exit
  grep -vxFf "$work/exempt" "$work/new" >"$work/added"
}

check_lint() {
  local file generator=scripts/vectorgen # it has its own go.mod
  list_added '*.go' || return 0
  go_tool github.com/golangci/golangci-lint/v2/cmd/golangci-lint $golangci_lint_version || return
  while read -r file; do diff -u -L /dev/null -L "b/$file" /dev/null "$file" || true; done <"$work/added" >"$work/added.patch"
  sed 's|^|./|; s|/[^/]*$||' "$work/added" | sort -u | grep -v -e /testdata/ -e "^./$generator" |
    xargs golangci-lint run --allow-parallel-runners --new-from-patch "$work/added.patch" --whole-files || return
  (cd $generator && golangci-lint run --allow-parallel-runners)
}

check_shell() {
  list_added '*.sh' || return 0
  debian_tool shellcheck shellcheck || return
  xargs shellcheck --external-sources --source-path=SCRIPTDIR <"$work/added"
}

check_js() {
  list_added '*.js' '*.cjs' ':!*/third_party/*' || return 0
  npm_tool "${eslint_packages[@]}" || return
  xargs eslint --config scripts/eslint.config.cjs --max-warnings 0 <"$work/added"
}

# Django's applications must configure it before they import their models, which E402 forbids.
check_python() {
  list_added '*.py' || return 0
  python_tool ruff-python "$default_python" ruff==$ruff_version || return
  xargs ruff-python -m ruff check --no-cache --select E,F,W --ignore E402 --line-length 150 <"$work/added"
}

# The compiler's warnings about the libraries' own class files are left out.
check_java() {
  install_java || return
  javac -J-XX:TieredStopAtLevel=1 --release 25 -proc:none -Xlint:all,-classfile,-path -Werror -cp "$SEXTANT_JARS/*" -d "$work" integration/apps/testdata/java/*.java
}

check_rust() { cargo_app fmt --check && cargo_app clippy -- -D warnings; }

# actionlint runs shellcheck on the commands of a workflow.
check_workflows() {
  debian_tool shellcheck shellcheck || return
  go_tool github.com/rhysd/actionlint/cmd/actionlint $actionlint_version conda || return
  actionlint .github/workflows/*.yml
}

# Fails if the code calls a function with a known vulnerability, in a dependency or the standard library.
check_vuln() { go_tool golang.org/x/vuln/cmd/govulncheck $govulncheck_version && govulncheck ./...; }

# Compiles the released platforms that the tests do not run on. Without optimization, that is faster.
check_cross() {
  GOOS=linux GOARCH=arm64 go build '-gcflags=./...=-N -l -dwarf=false' ./... && GOOS=darwin GOARCH=arm64 go build '-gcflags=./...=-N -l -dwarf=false' ./...
}

[ $# -gt 0 ] || set -- format vet mutants lint shell js python java rust workflows cross
failed=
for name; do
  have "check_$name" || { echo "unknown check: $name" >&2; exit 2; }
  echo "== check: $name"
  "check_$name" || failed+=" $name"
done
[ -z "$failed" ] || { echo "FAILED checks:$failed" >&2; exit 1; }
