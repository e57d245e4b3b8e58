# Read by scripts/package.sh. Source paths are relative to its staging directory.
name: sextant
version: ${VERSION}
arch: ${ARCH}
section: database
maintainer: The Sextant project
description: Sharded in-memory datastore, compatible with Redis Cluster
homepage: https://github.com/sextantdb/sextant
license: BSD-3-Clause
contents:
  - {src: sextant, dst: /usr/bin/sextant}
  - {src: packaged.service, dst: /usr/lib/systemd/system/sextant.service}
  - {src: packaged-archive.service, dst: /usr/lib/systemd/system/sextant-archive.service}
  - {src: packaged-standby.service, dst: /usr/lib/systemd/system/sextant-standby.service}
  # The server owns its configuration, because CONFIG REWRITE replaces the file.
  - {dst: /etc/sextant, type: dir, file_info: {owner: sextant, group: sextant, mode: 0750}}
  - {src: redis.conf, dst: /etc/sextant/redis.conf, type: config|noreplace, file_info: {owner: sextant, group: sextant, mode: 0640}}
  - {dst: /var/lib/sextant, type: dir, file_info: {owner: sextant, group: sextant, mode: 0750}}
  - {src: completions/sextant.bash, dst: /usr/share/bash-completion/completions/sextant}
  - {src: completions/sextant.fish, dst: /usr/share/fish/vendor_completions.d/sextant.fish}
  - {src: completions/sextant.zsh, dst: /usr/share/zsh/vendor-completions/_sextant, packager: deb}
  - {src: completions/sextant.zsh, dst: /usr/share/zsh/site-functions/_sextant, packager: rpm}
  - {src: monitoring/, dst: /usr/share/sextant/monitoring}
  - {src: LICENSE, dst: /usr/share/doc/sextant/copyright}
  - {src: THIRD_PARTY_NOTICES, dst: /usr/share/doc/sextant/THIRD_PARTY_NOTICES}
  - {src: "*.md", dst: /usr/share/doc/sextant/}
  - {src: docs/, dst: /usr/share/doc/sextant/docs}
scripts:
  preinstall: create-user.sh
  postinstall: reload-units.sh
  preremove: stop-service.sh
  postremove: reload-units.sh
overrides:
  deb: {depends: [passwd]}
  rpm: {depends: [/usr/sbin/useradd]}
