package container

import (
	"cmp"
	"syscall"

	"golang.org/x/sys/unix"
)

// probeUser reports whether root may switch to id, which depends on its capabilities and its user namespace.
func probeUser(id int) error {
	group := syscall.Getegid()
	return cmp.Or(syscall.Setgroups(nil), syscall.Setegid(id), syscall.Seteuid(id), syscall.Seteuid(0), syscall.Setegid(group))
}

// borrowUser sets the effective user and group of all threads, until restoreRoot.
func borrowUser(id int) error {
	if err := probeUser(id); err != nil {
		return err
	}
	return cmp.Or(syscall.Setegid(id), syscall.Seteuid(id))
}

func restoreRoot() error { return cmp.Or(syscall.Seteuid(0), syscall.Setegid(syscall.Getgid())) }

// switchUser permanently sets the user and the group of all threads, which also clears their capabilities.
func switchUser(id int) error {
	if err := cmp.Or(syscall.Setgroups(nil), syscall.Setgid(id), syscall.Setuid(id)); err != nil {
		return err
	}
	// The kernel has given /proc/self to root, but the server uses private files there, such as oom_score_adj.
	return unix.Prctl(unix.PR_SET_DUMPABLE, 1, 0, 0, 0)
}
