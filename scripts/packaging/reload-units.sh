#!/bin/sh
# The package never starts or restarts the service: an upgrade of all hosts would stop all nodes at once.
if [ -d /run/systemd/system ]; then systemctl daemon-reload || true; fi
