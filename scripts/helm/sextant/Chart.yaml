apiVersion: v2
name: sextant
description: A sharded in-memory datastore, compatible with Redis Cluster
type: application
version: 0.12.0-dev
appVersion: 0.12.0-dev
kubeVersion: ">=1.27.0-0"
home: https://github.com/sextantdb/sextant
