// Package backup takes, verifies and restores backups. It also owns the capacity check and the undo copy that protect the target of
// a restore or an import.
package backup
