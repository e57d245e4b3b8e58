package node

import (
	"os"
	"syscall"
	"time"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/node/internal/clustermode"
	"github.com/sextantdb/sextant/cluster/node/internal/process"
	"github.com/sextantdb/sextant/cluster/shard"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command/admin"
)

// debugger implements the DEBUG subcommands that act on the node.
type debugger struct {
	n *node
	clustermode.BusDebugger
}

func (d debugger) Sleep(t time.Duration)        { time.Sleep(t) }
func (d debugger) SetActiveExpire(on bool)      { d.n.disp.SetActiveExpire(on) }
func (d debugger) SetSkipChecksum(on bool)      { d.n.noChecksum.Store(on) }
func (d debugger) PauseCron(on bool)            { d.n.cronPaused.Store(on) }
func (d debugger) PauseSyncs(on bool)           { d.n.repl.PauseSyncs(on) }
func (d debugger) SetSideGrace(t time.Duration) { d.n.repl.SetSideGrace(t) }
func (d debugger) SetDenyScripts(on bool)       { d.n.disp.SetScriptsAllowAll(!on) }
func (d debugger) SetReplyBuffer(*int64, *bool) {} // DEBUG HELP says that it is ignored
func (d debugger) ChangeReplicationID()         { d.n.goes(d.n.repl.ChangeID) }
func (d debugger) Log(text string)              { d.n.log.Warning("%s", text) }

func (d debugger) Crash(how admin.Crash) {
	d.n.log.Warning("Crash report: crash requested by the DEBUG command")
	d.n.log.Flush()
	switch how {
	case admin.CrashSegfault:
		_ = syscall.Kill(os.Getpid(), syscall.SIGSEGV)
	case admin.CrashAssert:
		panic("=== ASSERTION FAILED === DEBUG ASSERT")
	case admin.CrashOOM:
		panic("Out of memory: DEBUG OOM")
	default:
		panic("DEBUG PANIC")
	}
}

// Restart starts the program again with the same arguments.
func (d debugger) Restart(graceful bool, delay time.Duration) resp.Error {
	n := d.n
	if n.cfg.Embedded {
		return resp.Errorf("ERR an embedded node cannot restart its process")
	}
	exe, err := os.Executable()
	if err != nil {
		return resp.Errorf("ERR %v", err)
	}
	n.goes(func() {
		select {
		case <-time.After(delay):
		case <-n.quit:
			return
		}
		if graceful {
			n.holdWrites(shard.HoldShutdown, true) // what is saved is everything
			defer n.holdWrites(shard.HoldShutdown, false)
			if _, err := n.saveAtEnd(admin.ShutdownOptions{}); err != nil {
				n.log.Warn("DEBUG RESTART failed: {error}", zap.Error(err))
				return
			}
		}
		n.log.Flush()
		if err := process.ReplayStdin(n.stdinConfig); err != nil {
			n.log.Warn("DEBUG RESTART failed: {error}", zap.Error(err))
			return
		}
		// exec keeps pid, standard streams and arguments; descriptors are close-on-exec.
		if err := syscall.Exec(exe, append([]string{os.Args[0]}, os.Args[1:]...), os.Environ()); err != nil {
			n.log.Warn("DEBUG RESTART failed: {error}", zap.Error(err))
		}
	})
	return ""
}
