//go:build !linux

package proc

import "os/exec"

func diesWithUs(*exec.Cmd) {}

func awaitZombie(int) bool { return false }
