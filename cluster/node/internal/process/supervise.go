package process

import (
	"net"
	"os"
	"os/signal"
	"syscall"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/logging"
)

// Supervisor returns "upstart", "systemd" or "no", based on the directive and the environment.
func Supervisor(v *config.Values) string {
	auto := v.Supervised == config.SupervisedAuto
	switch {
	case os.Getenv("UPSTART_JOB") != "" && (auto || v.Supervised == config.SupervisedUpstart):
		return "upstart"
	case os.Getenv("NOTIFY_SOCKET") != "" && (auto || v.Supervised == config.SupervisedSystemd):
		return "systemd"
	}
	return "no"
}

// NotifyStarting tells the supervisor that the process has started. Upstart expects a SIGSTOP.
func NotifyStarting(v *config.Values, log *logging.Log) {
	switch by := Supervisor(v); {
	case by == "upstart":
		log.Notice("Supervised by upstart, will stop to signal readiness.")
		Suspend()
	case by == "systemd":
		log.Notice("Supervised by systemd. Please make sure you set appropriate values for TimeoutStartSec and TimeoutStopSec in your service unit.")
		NotifySystemd(v, "STATUS=Sextant is loading...\n")
	case v.Supervised == config.SupervisedUpstart:
		log.Warning("Upstart supervision requested, but UPSTART_JOB not found!")
	case v.Supervised == config.SupervisedSystemd:
		log.Warning("Systemd supervision requested, but NOTIFY_SOCKET not found!")
	}
}

// Suspend stops the process and returns after SIGCONT. It must wait, because SIGSTOP is delivered
// asynchronously.
func Suspend() {
	woken := make(chan os.Signal, 1)
	signal.Notify(woken, syscall.SIGCONT)
	defer signal.Stop(woken)
	_ = syscall.Kill(os.Getpid(), syscall.SIGSTOP) // a signal to oneself always arrives
	<-woken
}

// NotifySystemd sends state to systemd if it supervises the process.
func NotifySystemd(v *config.Values, state string) {
	if Supervisor(v) != "systemd" {
		return
	}
	name := os.Getenv("NOTIFY_SOCKET")
	if c, err := net.Dial("unixgram", name); err == nil {
		_, _ = c.Write([]byte(state)) // a supervisor that went away needs no answer
		_ = c.Close()
	}
}

// ReadyStatus returns the systemd notification for a node that is ready.
func ReadyStatus(v *config.Values) string {
	if v.ReplicaOf.Host != "" {
		return "STATUS=Ready to accept connections in read-only mode. Waiting for MASTER <-> REPLICA sync\nREADY=1\n"
	}
	return "STATUS=Ready to accept connections\nREADY=1\n"
}
