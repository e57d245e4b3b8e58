#!/usr/bin/env bash
# Runs the static checks: the named ones, or all except vuln, which downloads the Go vulnerability database.
#
#   scripts/check.sh [format] [vet] [mutants] [lint] [shell] [js] [python] [java] [rust] [workflows] [api] [cross] [vuln]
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

need_release() { have_release "$1" || { echo "The git history lacks release $1." >&2; return 1; }; }

# list_added PATHSPEC... writes the files added since the first release to $work/added, including uncommitted
# ones. The linters apply only to those. It fails if there is nothing to lint.
list_added() {
  local release=${releases%%$'\n'*}
  need_release "$release" || exit
  { git diff --name-only --find-renames --diff-filter=A "$(commit_of "$release")" -- "$@" && git ls-files --others --exclude-standard -- "$@"; } >"$work/added" || exit
  [ -s "$work/added" ]
}

check_lint() {
  local file module modules=(scripts/apicheck scripts/vectorgen) # these have their own go.mod
  list_added '*.go' || return 0
  go_tool github.com/golangci/golangci-lint/v2/cmd/golangci-lint $golangci_lint_version || return
  while read -r file; do diff -u -L /dev/null -L "b/$file" /dev/null "$file" || true; done <"$work/added" >"$work/added.patch"
  sed 's|^|./|; s|/[^/]*$||' "$work/added" | sort -u | grep -v -e /testdata/ "${modules[@]/#/-e^./}" |
    xargs golangci-lint run --allow-parallel-runners --new-from-patch "$work/added.patch" --whole-files || return
  for module in "${modules[@]}"; do (cd "$module" && golangci-lint run --allow-parallel-runners) || return; done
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

# Also fails if the hosted tests omit a step of scripts/test.sh. actionlint runs shellcheck on the commands of a workflow.
check_workflows() {
  debian_tool shellcheck shellcheck || return
  go_tool github.com/rhysd/actionlint/cmd/actionlint $actionlint_version conda || return
  actionlint .github/workflows/*.yml || return
  diff -u -L scripts/test.sh -L .github/workflows/test.yml <(sed -n 's/^step_\([a-z-]*\)() .*/\1/p' scripts/test.sh) \
    <(sed -n 's/^ *step: \[\(.*\)\]$/\1/p' .github/workflows/test.yml | tr -s ', ' '\n')
}

# Fails if the code calls a function with a known vulnerability, in a dependency or the standard library.
check_vuln() { go_tool golang.org/x/vuln/cmd/govulncheck $govulncheck_version && govulncheck ./...; }

apicheck() { go -C scripts/apicheck run . "$@"; }

# Fails if a program written against a release's exported Go API would no longer compile.
check_api() {
  local release dirs=()
  go -C scripts/apicheck test . || return
  for release in $releases; do
    need_release "$release" && unpack_release "$release" "$work/$release" || return
    dirs+=("$work/$release")
  done
  apicheck compare "$PWD" "${dirs[@]}" >"$work/names" || { echo "The API is not compatible with every release."; return 1; }
  [ -z "${API_UPDATE:-}" ] || cp "$work/names" scripts/apicheck/added.txt
  diff -u scripts/apicheck/added.txt "$work/names" ||
    { echo "A released name stays for ever. Make new names internal, or record them with API_UPDATE=1 scripts/check.sh api."; return 1; }
}

# A type check does not read assembly, so the package with arm64 assembly is also built. scripts/package.sh builds every target.
check_cross() { apicheck types "$PWD" linux/arm64 darwin/arm64 && GOARCH=arm64 go build ./store/arena; }

[ $# -gt 0 ] || set -- format vet mutants lint shell js python java rust workflows api cross
failed=
for name; do
  have "check_$name" || { echo "unknown check: $name" >&2; exit 2; }
  echo "== check: $name"
  "check_$name" || failed+=" $name"
done
[ -z "$failed" ] || { echo "FAILED checks:$failed" >&2; exit 1; }
