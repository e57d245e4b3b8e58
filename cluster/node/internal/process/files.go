package process

import (
	"syscall"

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
		log.Warning("Your current 'ulimit -n' of %d is not enough for the server to start. Please increase your open file limit to at least %d. Exiting.",
			room+reserved, wanted+reserved)
		return false
	case room < wanted:
		log.Warning("You requested maxclients of %d requiring at least %d max file descriptors; the system allows %d. maxclients has been reduced to %d. "+
			"If you need more, increase 'ulimit -n'.", wanted, wanted+reserved, room+reserved, room)
		cfg.Change(func(v *config.Values) { v.MaxClients = room })
	}
	return true
}
