package proc

import "syscall"

// PeakMemory returns the highest RSS of a process that has ended, or 0 if it stayed below that of the test, which a child inherits.
func (p *Process) PeakMemory() int {
	var own syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &own)
	if peak := p.cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss; peak > own.Maxrss {
		return int(peak) << 10
	}
	return 0
}
