package clustermode

import (
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/store/stat"
)

// backupMark is the time of the cluster's last complete backup, as reported by the backup tool. It survives restarts.
type backupMark struct {
	path  string
	spawn func(func())

	mu   sync.Mutex // serializes the writes of the file and of time
	time atomic.Int64
}

// loadBackupMark treats a missing or damaged file as no backup.
func loadBackupMark(path string, spawn func(func())) *backupMark {
	m := &backupMark{path: path, spawn: spawn}
	text, _ := os.ReadFile(path)
	if seconds, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err == nil {
		m.time.Store(seconds)
	}
	return m
}

func (m *backupMark) register(section *stat.Section) {
	section.Int("last_backup_time", "Unix time of the cluster's last complete backup, or 0", stat.Gauge, m.time.Load)
}

// backupCommands returns MARKBACKUP. m is nil outside cluster mode.
func backupCommands(m *backupMark) []command.Command {
	return []command.Command{{
		Name: "MARKBACKUP", Since: "7.2.0", Group: command.Server, Arity: 2, Args: "unix-time-seconds", Reply: "OK", Run: m.run,
		Dist:  dist.Spec{Place: dist.NodePort},
		Flags: command.Admin | command.NoScript | command.NoMulti | command.Loading | command.Stale,
		Doc:   command.Doc{Summary: "Records the time of the cluster's last backup, for monitoring. Only in Sextant.", Complexity: "O(1)"},
	}}
}

func (m *backupMark) run(c *command.Ctx) {
	if m == nil {
		c.Fail(resp.ErrClusterDisabled)
		return
	}
	seconds, err := strconv.ParseInt(string(c.Argv[1]), 10, 64)
	if err != nil || seconds < 0 {
		c.Fail(resp.ErrNotInteger)
		return
	}
	ticket := c.Park(command.Park{})
	m.spawn(func() {
		m.mu.Lock()
		m.time.Store(seconds)
		err := config.ReplaceFile(m.path, strconv.FormatInt(seconds, 10)+"\n")
		m.mu.Unlock()
		ticket.Finish(func(w *resp.Writer) {
			if err != nil {
				w.Error(resp.Errorf("ERR saving the time of the backup: %v", err))
			} else {
				w.OK()
			}
		})
	})
}
