package process

import (
	"syscall"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/logging"
)

// BaseFiles is the number of descriptors that every node reserves for listeners, files and outgoing connections.
const BaseFiles = 64

// RaiseFileLimit raises RLIMIT_NOFILE for the given number of clients plus reserved other descriptors, and returns how many fit.
func RaiseFileLimit(clients, reserved int64) int64 {
	var lim syscall.Rlimit
	want := uint64(clients + reserved)
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &lim) != nil || lim.Cur >= want {
		return clients
	}
	if syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: want, Max: max(lim.Max, want)}) == nil {
		return clients
	}
	if syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: lim.Max, Max: lim.Max}) == nil {
		lim.Cur = lim.Max
	}
	return int64(lim.Cur) - reserved
}

// CapMaxClients lowers maxclients to fit the descriptor limit. It returns false if no client fits.
func CapMaxClients(cfg *config.Config, log *logging.Log, reserved int64) bool {
	wanted := cfg.Now().MaxClients
	room := RaiseFileLimit(wanted, reserved)
	switch {
	case room <= 0:
		log.Warn("Your current 'ulimit -n' of {open_files} is not enough for the server to start. Please increase your open file limit to at least {needed_files}. Exiting.",
			zap.Int64("open_files", room+reserved), zap.Int64("needed_files", wanted+reserved))
		return false
	case room < wanted:
		log.Warn("You requested maxclients of {requested} requiring at least {needed_files} max file descriptors; the system allows {open_files}. maxclients has been reduced to {maxclients}. "+
			"If you need more, increase 'ulimit -n'.",
			zap.Int64("requested", wanted), zap.Int64("needed_files", wanted+reserved), zap.Int64("open_files", room+reserved), zap.Int64("maxclients", room))
		cfg.Change(func(v *config.Values) { v.MaxClients = room })
	}
	return true
}
