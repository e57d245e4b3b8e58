#!/usr/bin/env bash
# Builds the Dockerfile and runs the subtests of TestImage in integration/deploy: all, or those that match a pattern.
#
#   scripts/test-containers.sh [tests]     e.g. scripts/test-containers.sh Swap
#   scripts/test-containers.sh --shell     runs bash instead, with the docker command that the tests use
#
# It uses Docker with its Compose plugin if the engine answers. Otherwise it needs root, and runs Debian's Podman in new namespaces
# with temporary storage. That needs no registry: the local Go installation and Debian's busybox stand in for the base images.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/lib.sh
tests=${1:-.}

run_tests() {
  if [ "$tests" = --shell ]; then bash; return; fi
  SEXTANT_TEST_CONTAINERS=1 go test -tags integration ./integration/deploy -count=1 -v -timeout 1h -run "^TestImage$/($tests)"
}

configure_podman() {
  export CONTAINERS_CONF=$work/containers.conf CONTAINERS_STORAGE_CONF=$work/storage.conf CONTAINERS_REGISTRIES_CONF=$work/registries.conf
  export DOCKER_HOST=unix://$work/podman.sock DOCKER_CONFIG=$work/docker
  # Podman's default limits may exceed this process's hard limits.
  local files processes program
  files=$(ulimit -Hn) processes=$(ulimit -Hu)
  cat >"$CONTAINERS_CONF" <<EOF
[containers]
default_ulimits = ["nofile=$files:$files", "nproc=${processes/unlimited/-1}:${processes/unlimited/-1}"]
log_driver = "k8s-file"
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
runtime = "runc"
conmon_path = ["$(command -v conmon)"]
helper_binaries_dir = ["$tools/aardvark-dns/root/usr/lib/podman", "/usr/lib/podman"]
[engine.runtimes]
runc = ["$(command -v runc)"]
[network]
network_backend = "netavark"
network_config_dir = "$work/networks"
EOF
  printf '[storage]\ndriver = "overlay"\ngraphroot = "%s"\nrunroot = "/run/containers/storage"\n' "$work/storage" >"$CONTAINERS_STORAGE_CONF"
  : >"$CONTAINERS_REGISTRIES_CONF"
  echo '{"default": [{"type": "insecureAcceptAnything"}]}' >"$work/policy.json" # every image is local
  mkdir "$work/bin" "$DOCKER_CONFIG"
  echo "{}" >"$DOCKER_CONFIG/config.json"
  PATH=$work/bin:$PATH
  for program in iptables ip6tables; do # Debian's package creates these names in its installation script
    ! have $program || continue
    printf '#!/bin/bash\nXTABLES_LIBDIR=%q exec %s-nft "$@"\n' "$(echo "$tools"/iptables/root/usr/lib/*/xtables)" $program >"$work/bin/$program"
    chmod +x "$work/bin/$program"
  done
}

# Both stand-ins have Debian's busybox. The build mounts Go and its caches, and GOFLAGS turns profile-guided optimization off.
import_base_images() {
  local root=$work/builder busybox=$tools/busybox-static/root/bin/busybox program
  [ -e "$busybox" ] || busybox=$(command -v busybox)
  mkdir -p "$root/bin"
  mkdir -m 1777 "$root/tmp"
  cp "$busybox" "$root/bin/"
  for program in $("$busybox" --list | grep -vx busybox); do ln -s busybox "$root/bin/$program"; done
  tar -C "$root" -c . | podman import --quiet --signature-policy "$work/policy.json" - "$(grep -om1 'busybox:[^ ]*' Dockerfile)" >/dev/null
  mkdir -p "$root/etc/ssl/certs"
  cp -R --parents /usr/share/common-licenses "$root"
  cp /etc/ssl/certs/ca-certificates.crt "$root/etc/ssl/certs/"
  tar -C "$root" -c . | podman import --quiet --signature-policy "$work/policy.json" --change 'ENV PATH=/usr/local/go/bin:/bin' \
    --change 'ENV GOMODCACHE=/modules' --change 'ENV GOCACHE=/cache' --change 'ENV GOPROXY=off' --change "ENV GOFLAGS=$GOFLAGS" \
    - "$(grep -om1 'golang:[^ ]*' Dockerfile)" >/dev/null
}

# The tests run the manual's docker commands, and this program translates them.
write_docker_command() {
  local build=(podman build --signature-policy "$work/policy.json" --pull=never --network none -v "$(go env GOROOT):/usr/local/go:ro"
    -v "$(go env GOMODCACHE):/modules" -v "$(go env GOCACHE):/cache")
  cat >"$work/bin/docker" <<EOF
#!/bin/bash
case \$1 in
  build) exec ${build[*]@Q} "\${@:2}" ;;
  import) exec podman import --signature-policy ${work@Q}/policy.json "\${@:2}" ;;
  compose) exec docker-compose "\${@:2}" ;;
  *) exec podman "\$@" ;;
esac
EOF
  chmod +x "$work/bin/docker"
}

# Podman schedules health checks with systemd, which does not run in the namespaces.
run_health_checks() {
  local container
  while sleep 2; do
    for container in $(podman ps --quiet --filter health=starting); do podman healthcheck run "$container" || true; done
  done
}

if [ -n "${SEXTANT_PODMAN_DIR:-}" ]; then # in the namespaces, whose processes all end with this one
  work=$SEXTANT_PODMAN_DIR
  for dir in /run /dev/shm /var/lib; do mount -t tmpfs tmpfs $dir; done # Podman keeps state there
  ip link set lo up
  configure_podman
  import_base_images
  write_docker_command
  podman system service --time 0 "$DOCKER_HOST" &>/dev/null & # it complains of systemd at every start; Compose reports real errors
  run_health_checks &>/dev/null &
  podman --version
  run_tests
  exit
fi

install_peers
if docker info &>/dev/null; then
  docker --version
  run_tests
  exit
fi

[ "$(id -u)" = 0 ] || { echo "No Docker engine answers, and Podman needs root here." >&2; exit 1; }
PATH=$PATH:/usr/sbin:/sbin
debian_tool podman podman conmon
debian_tool runc runc
debian_tool aardvark-dns aardvark-dns # with netavark
debian_tool iptables iptables-nft ip6tables-nft
debian_tool iproute2 ip
debian_tool busybox-static busybox
install_renderers
go mod download
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
SEXTANT_PODMAN_DIR=$work unshare --net --mount --pid --fork --kill-child --mount-proc scripts/test-containers.sh "$tests"
