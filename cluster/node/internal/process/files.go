package process

import (
	"syscall"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/logging"
)

// spareFiles is the number of descriptors reserved for uses other than client connections.
const spareFiles = 64

// RaiseFileLimit raises RLIMIT_NOFILE for the given number of clients and returns how many fit.
func RaiseFileLimit(clients int64) int64 {
	var lim syscall.Rlimit
	want := uint64(clients + spareFiles)
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &lim) != nil || lim.Cur >= want {
		return clients
	}
	if syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: want, Max: max(lim.Max, want)}) == nil {
		return clients
	}
	if syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: lim.Max, Max: lim.Max}) == nil {
		lim.Cur = lim.Max
	}
	return int64(lim.Cur) - spareFiles
}

// CapMaxClients lowers maxclients to fit the descriptor limit. It returns false if no client fits.
func CapMaxClients(cfg *config.Config, log *logging.Log) bool {
	wanted := cfg.Now().MaxClients
	room := RaiseFileLimit(wanted)
	switch {
	case room <= 0:
		log.Warning("Your current 'ulimit -n' of %d is not enough for the server to start. Please increase your open file limit to at least %d. Exiting.",
			room+spareFiles, wanted+spareFiles)
		return false
	case room < wanted:
		log.Warning("You requested maxclients of %d requiring at least %d max file descriptors; the system allows %d. maxclients has been reduced to %d. "+
			"If you need more, increase 'ulimit -n'.", wanted, wanted+spareFiles, room+spareFiles, room)
		cfg.Change(func(v *config.Values) { v.MaxClients = room })
	}
	return true
}
