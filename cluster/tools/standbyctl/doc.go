// Package standbyctl keeps a standby cluster current from an archive, and promotes it. Package standby makes the decisions.
package standbyctl
