package process

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

// System gives access to kernel settings below root, and holds the hard limit on open files.
type System struct {
	root  string
	files uint64
}

// ThisSystem returns the System that the process runs on.
func ThisSystem() System {
	var lim syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &lim) != nil {
		lim.Max = 1 << 20 // unknown: say nothing
	}
	return System{root: "/", files: lim.Max}
}

// read returns a setting of the kernel, "" when it is not there.
func (s System) read(name string) string {
	b, err := os.ReadFile(filepath.Join(s.root, name))
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(b))
}

const (
	clocksourceFile = "sys/devices/system/clocksource/clocksource0/current_clocksource"
	somaxconnFile   = "proc/sys/net/core/somaxconn"
	overcommitFile  = "proc/sys/vm/overcommit_memory"
)

// systemChecks are the checks of --check-system. Each returns a warning or "". The fork-related checks of
// Redis do not apply.
var systemChecks = []struct {
	name string
	run  func(System) string
}{
	{"slow-clocksource", func(s System) string {
		switch c := s.read(clocksourceFile); c {
		case "hpet", "acpi_pm", "jiffies", "xen":
			return fmt.Sprintf("The clock source %q needs a system call for every clock read, which slows every command down. "+
				"If 'tsc' or 'kvm-clock' is listed in /%s, write it into current_clocksource beside it.", c, filepath.Join(filepath.Dir(clocksourceFile), "available_clocksource"))
		}
		return ""
	}},
	{"overcommit", func(s System) string {
		if s.read(overcommitFile) != "2" {
			return ""
		}
		return "Memory overcommit is forbidden (vm.overcommit_memory = 2): memory that is reserved and never used counts, and allocations may fail early. " +
			"To fix this issue set 'vm.overcommit_memory = 1' (or 0) in /etc/sysctl.conf and run the command 'sysctl vm.overcommit_memory=1'."
	}},
	{"tcp-backlog", func(s System) string { return s.BacklogWarning(511) }},
	{"open-files", func(s System) string {
		if want := uint64(10000 + BaseFiles); s.files < want {
			return fmt.Sprintf("Only %d files may be open, %d are needed for the default of 10000 clients: raise 'ulimit -n', or LimitNOFILE in the systemd unit.", s.files, want)
		}
		return ""
	}},
}

// BacklogWarning returns a warning if somaxconn is lower than backlog, or "".
func (s System) BacklogWarning(backlog int64) string {
	somaxconn, err := strconv.ParseInt(s.read(somaxconnFile), 10, 64)
	if err != nil || somaxconn <= 0 || somaxconn >= backlog {
		return ""
	}
	return fmt.Sprintf("The TCP backlog setting of %d cannot be enforced because /%s is set to the lower value of %d.", backlog, somaxconnFile, somaxconn)
}

// CheckSystem implements --check-system. It prints each result and returns the exit code.
func CheckSystem(s System, out io.Writer) (code int) {
	for _, c := range systemChecks {
		if wrong := c.run(s); wrong != "" {
			fmt.Fprintf(out, "[%s]...WARNING:\n%s\n\n", c.name, wrong)
			code = 1
			continue
		}
		fmt.Fprintf(out, "[%s]...OK\n", c.name)
	}
	return code
}
