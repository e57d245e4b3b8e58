// Package importer copies a running Redis, Valkey or Sextant deployment into a cluster, follows its writes, and performs the
// cutover.
package importer
