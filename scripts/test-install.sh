#!/usr/bin/env bash
# Tests two ways to install on Linux: the .deb, and `go install` of HEAD from a local git URL. Each binary
# must run a cluster outside the checkout as a non-root user. Nothing is installed on this machine.
#
#   scripts/test-install.sh [DIR]     DIR: the output of scripts/package.sh (default: build it)
#
# The cluster uses ports from $INSTALL_TEST_PORT (default 7600).
set -euo pipefail
umask 022
dist=${1:+$(cd "$1" && pwd)}
cd "$(dirname "$0")/.."
. scripts/lib.sh

{ [ "$(uname)" = Linux ] && have dpkg-deb; } || { echo "The install tests are skipped: they need Linux and dpkg-deb."; exit; }

work=$(mktemp -d) port=${INSTALL_TEST_PORT:-7600} arch=$(go env GOARCH) as_user=()
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$work"' EXIT
chmod 755 "$work"
[ "$(id -u)" != 0 ] || as_user=(setpriv --reuid=65534 --regid=65534 --clear-groups)

# runs_cluster BINARY
runs_cluster() {
  local home pid
  home=$(mktemp -d "$work/home.XXXXXX")
  [ "$(id -u)" != 0 ] || chown 65534 "$home"
  local sextant=("${as_user[@]}" env -i -C "$home" "HOME=$home" "$1")
  "${sextant[@]}" version
  "${sextant[@]}" cluster up --port "$port" --json >"$home.log" 2>&1 &
  pid=$!
  until grep -qs '"event":"up"' "$home.log"; do # up has its own timeout
    kill -0 $pid 2>/dev/null || { cat "$home.log"; return 1; }
    sleep 0.2
  done
  "${sextant[@]}" cluster check "127.0.0.1:$port"
  kill $pid
  wait $pid
}

echo "== the .deb"
[ -n "$dist" ] || scripts/package.sh --out "${dist:=$work/dist}" --no-pgo "linux/$arch"
(cd "$dist" && sha256sum --check --quiet SHA256SUMS)
dpkg-deb --extract "$dist"/sextant_*_"$arch".deb "$work/root"
grep -q '^ExecStart=/usr/bin/sextant ' "$work/root/usr/lib/systemd/system/sextant.service"
grep -q 'minio-go.*: NOTICE' "$work/root/usr/share/doc/sextant/THIRD_PARTY_NOTICES"
diff -r scripts/monitoring "$work/root/usr/share/sextant/monitoring"
bash -n "$work/root/usr/share/bash-completion/completions/sextant"
if ldd "$work/root/usr/bin/sextant" 2>/dev/null; then echo "the binary is not static" >&2; exit 1; fi
runs_cluster "$work/root/usr/bin/sextant"

echo "== go install"
module=$(go list -m) proxy=file://$(go env GOMODCACHE)/cache/download,$(go env GOPROXY)
git init -q --bare -b main "$work/origin.git"
git -C "$work/origin.git" fetch -q --update-shallow "$PWD" HEAD:main
env -C "$work" GIT_ALLOW_PROTOCOL=file GIT_CONFIG_COUNT=1 "GIT_CONFIG_KEY_0=url.file://$work/origin.git.insteadOf" "GIT_CONFIG_VALUE_0=https://$module" \
  "GOPRIVATE=$module" "GOPROXY=$proxy" "GOMODCACHE=$work/modules" "GOBIN=$work/bin" go install -modcacherw "$module/cmd/sextant@main"
runs_cluster "$work/bin/sextant"
echo "== both installations work"
