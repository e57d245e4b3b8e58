//go:build !linux

package local

import "syscall"

// processAttr gives a node its own process group, so that Ctrl-C reaches only the supervisor.
func processAttr() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

// portOwner returns "", because finding the owner requires /proc.
func portOwner(int) string { return "" }
