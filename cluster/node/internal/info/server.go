package info

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/process"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store/stat"
)

func (f *Frontend) registerServer(s *stat.Section, deadlineMs func() int64) {
	s.Constant("redis_version", f.Config.Now().ReportedRedisVersion)
	s.Constant("server_name", "sextant")
	s.Constant("sextant_version", config.Version)
	s.Constant("redis_git_sha1", "00000000")
	s.Constant("redis_git_dirty", "0")
	s.Constant("redis_build_id", buildID())
	s.Constant("redis_mode", f.Config.Mode())
	var u unix.Utsname
	_ = unix.Uname(&u)
	s.Constant("os", fmt.Sprintf("%s %s %s", unix.ByteSliceToString(u.Sysname[:]), unix.ByteSliceToString(u.Release[:]), unix.ByteSliceToString(u.Machine[:])))
	s.Constant("arch_bits", strconv.Itoa(strconv.IntSize))
	s.Constant("monotonic_clock", dispatch.DefaultClockName())
	poller := "go-netpoll"
	if runtime.GOOS == "linux" {
		poller = "epoll"
	}
	s.Constant("multiplexing_api", poller)
	s.Constant("go_version", runtime.Version())
	pid := int64(os.Getpid())
	s.Int("process_id", "pid of the node", stat.Gauge, func() int64 { return pid })
	s.Text("process_supervised", "", func() string { return process.Supervisor(f.Config.Now()) })
	s.Constant("run_id", f.RunID)
	s.Int("tcp_port", "", stat.Gauge, func() int64 {
		v := f.Config.Now()
		return cmp.Or(v.Port, v.TLSPort)
	})
	s.Rows("shutdown_in_milliseconds: how long an orderly end waits for replicas yet", func(emit func(name, value string)) {
		if deadline := deadlineMs(); deadline != 0 {
			emit("shutdown_in_milliseconds", strconv.FormatInt(deadline-time.Now().UnixMilli(), 10))
		}
	})
	s.Int("server_time_usec", "Unix time in microseconds", stat.Gauge, func() int64 { return time.Now().UnixMicro() })
	s.Int("uptime_in_seconds", "time since the start", stat.Gauge, func() int64 { return int64(time.Since(f.Started).Seconds()) })
	s.Text("uptime_in_days", "", func() string { return strconv.Itoa(int(time.Since(f.Started).Hours() / 24)) })
	s.Int("hz", "housekeeping rounds a second", stat.Gauge, func() int64 { return f.Config.Now().Hz })
	s.Text("configured_hz", "", func() string { return strconv.FormatInt(f.Config.Now().Hz, 10) })
	s.Text("lru_clock", "", func() string { return strconv.FormatInt(time.Now().Unix()&(1<<24-1), 10) })
	executable, _ := os.Executable()
	s.Constant("executable", executable)
	s.Text("config_file", "", func() string {
		if p := f.Config.File(); p != "" {
			abs, _ := filepath.Abs(p)
			return abs
		}
		return ""
	})
	s.Int("event_loops", "event loops, including idle ones", stat.Gauge, func() int64 { return int64(f.Loops) })
	s.Int("event_loops_active", "event loops that the load keeps active", stat.Gauge, func() int64 { return int64(f.Server.ActiveLoops()) })
	s.Constant("io_threads_active", strconv.FormatInt(boolInt(f.Loops > 1), 10))
	s.Text("availability_zone", "", func() string { return f.Config.Now().AvailabilityZone })
	s.Rows("", func(emit func(a, b string)) {
		v := f.Config.Now()
		at := ""
		for _, b := range v.Bind {
			at += ",bind=" + b
		}
		if v.Port != 0 {
			emit("listener0", "name=tcp"+at+",port="+strconv.FormatInt(v.Port, 10))
		}
		if v.UnixSocket != "" {
			emit("listener1", "name=unix,bind="+v.UnixSocket)
		}
		if v.TLSPort != 0 {
			emit("listener2", "name=tls"+at+",port="+strconv.FormatInt(v.TLSPort, 10))
		}
	})
}

func buildID() string { return strings.ReplaceAll(runtime.Version(), ".", "") }

func (f *Frontend) registerCPU(s *stat.Section) {
	usage := func(who int) *stat.Sample[unix.Rusage] {
		return stat.Sampled(s, func() (r unix.Rusage) {
			_ = unix.Getrusage(who, &r) // the fields show 0 if it fails
			return r
		})
	}
	self, children := usage(unix.RUSAGE_SELF), usage(unix.RUSAGE_CHILDREN)
	seconds := func(t unix.Timeval) float64 { return float64(t.Sec) + float64(t.Usec)/1e6 }
	system := func(r unix.Rusage) float64 { return seconds(r.Stime) }
	user := func(r unix.Rusage) float64 { return seconds(r.Utime) }
	self.Float("used_cpu_sys", "seconds of system time", stat.Count, 6, system)
	self.Float("used_cpu_user", "seconds of user time", stat.Count, 6, user)
	children.Float("used_cpu_sys_children", "", stat.Count, 6, system)
	children.Float("used_cpu_user_children", "", stat.Count, 6, user)
	self.Float("used_cpu_sys_main_thread", "", stat.Count, 6, system)
	self.Float("used_cpu_user_main_thread", "", stat.Count, 6, user)
}
