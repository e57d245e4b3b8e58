#!/bin/sh
set -e
getent group sextant >/dev/null || groupadd --system sextant
getent passwd sextant >/dev/null ||
  useradd --system --gid sextant --home-dir /var/lib/sextant --shell /usr/sbin/nologin sextant
