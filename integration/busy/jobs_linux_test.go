//go:build memory

package busy_test

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// job is background work of the primary.
type job struct {
	name          string
	directives    []string // of the primary
	allDirectives []string // of every node
	fullSyncs     int      // how many the primary counts for it
	delayed       bool     // it begins after repl-diskless-sync-delay
	// start returns once the job has taken its snapshot.
	start func(c *cell) runningJob
}

type runningJob struct {
	wait func() // until the job has succeeded
	// check examines the job's result after the load has ended. before is the data at the start of the job.
	check func(before *dataset)
}

var jobs = []job{
	{name: "bgsave", start: startSave},
	// Automatic rewrites would run while the data is written for the first time.
	{name: "rewrite", directives: []string{"--appendonly", "yes", "--auto-aof-rewrite-percentage", "0"}, start: startRewrite},
	{name: "sync", fullSyncs: 1, delayed: true, start: startSync},
	// A replication PING during the write pause makes the tool start over, at a point that the model does not know.
	{name: "backup", allDirectives: []string{"--repl-ping-replica-period", "3600", "--repl-timeout", "7200"}, fullSyncs: 1, start: startBackup},
	{name: "migration", start: startMigration},
}

// awaitSnapshot returns a time after the primary has taken a snapshot. done tells whether the job has already ended.
func (c *cell) awaitSnapshot(done func() bool) time.Time {
	c.await("the snapshot has begun", func() bool { return c.primary.Number("current_save_keys_processed") > 0 || done() })
	return time.Now()
}

func startSave(c *cell) runningJob {
	p := c.primary
	p.Must("BGSAVE")
	done := func() bool { return p.Info("rdb_bgsave_in_progress") == "0" }
	cutBy := c.awaitSnapshot(done)
	saved := filepath.Join(p.Dir, "checked.rdb")
	return runningJob{
		wait: func() {
			c.await("the save has ended", done)
			require.Equal(c.t, "ok", p.Info("rdb_last_bgsave_status"))
			require.NoError(c.t, os.Link(filepath.Join(p.Dir, "dump.rdb"), saved)) // a save point may replace the file
		},
		check: func(before *dataset) { before.compareWithFiles(c.t, cutBy, saved) },
	}
}

func startRewrite(c *cell) runningJob {
	p := c.primary
	p.Must("BGREWRITEAOF")
	done := func() bool { return p.Info("aof_rewrite_in_progress") == "0" && p.Info("aof_rewrite_scheduled") == "0" }
	c.awaitSnapshot(done)
	return runningJob{
		wait: func() {
			c.await("the rewrite has ended", done)
			require.Equal(c.t, "ok", p.Info("aof_last_bgrewrite_status"))
		},
		check: func(*dataset) {
			p.Must("SET", unrelatedKey, "last")
			p.Must("WAITAOF", "1", "0", "0")
			c.replica.Kill()
			p.Kill()
			c.checkCopy(c.startNode("restarted primary", p.Dir, 0, "--appendonly", "yes"))
		},
	}
}

func startSync(c *cell) runningJob {
	p := c.primary
	c.writeBudget = c.syncWrites
	link := proc.NewRoad(c.t, p.Addr())
	link.Limit(c.linkRate)
	n := c.startNode("new replica", c.t.TempDir(), c.maxMemory, "--replicaof", "127.0.0.1", strconv.Itoa(link.Port()))
	done := func() bool { return n.Info("master_link_status") == "up" }
	c.awaitSnapshot(done)
	offset := p.Number("master_repl_offset")
	return runningJob{
		wait: func() {
			c.await("the full sync has ended", done)
			p.extraMemory += p.Number("master_repl_offset") - offset // the stream that waited for the new replica
		},
		check: func(*dataset) {
			end := p.Number("master_repl_offset")
			c.await("the new replica has caught up", func() bool { return n.Number("slave_repl_offset") >= end })
			c.checkMemory(n)
			c.checkCopy(n)
		},
	}
}

func startBackup(c *cell) runningJob {
	dir := c.t.TempDir()
	// On a slow machine, the default pause would end too early.
	tool := proc.Prepare(c.t, proc.Binary(), "cluster", "backup", c.primary.Addr(), dir, "--max-pause", "10s")
	tool.Start()
	cutBy := c.awaitSnapshot(tool.HasEnded)
	return runningJob{
		wait: func() { require.Zero(c.t, tool.Code(c.waitLimit)) },
		check: func(before *dataset) {
			files, err := filepath.Glob(filepath.Join(dir, "*.rdb"))
			require.NoError(c.t, err)
			before.compareWithFiles(c.t, cutBy, files...)
		},
	}
}

// migrationQueue is the documented bound of the writes that the source of a migration queues.
const migrationQueue = 8 * mb

func startMigration(c *cell) runningJob {
	p := c.primary
	p.extraMemory += migrationQueue
	start := []string{"CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "0", strconv.Itoa(lastDataSlot), "NODE", c.target.MustReply("CLUSTER", "MYID").Text()}
	if c.jobTime > 0 {
		start = append(start, "RATE", strconv.Itoa(int(float64(c.scale.data)/c.jobTime.Seconds())))
	}
	p.Must(start)
	flushed := false
	return runningJob{
		wait: func() {
			c.await("the migration has ended", func() bool {
				succeeded, running, message := c.migrations()
				if succeeded || running {
					return succeeded
				}
				// As in Redis and Valkey, a flush cancels the job.
				require.True(c.t, !flushed && strings.Contains(strings.ToLower(message), "flush"), "the migration failed: %s", message)
				flushed = true
				p.Must(start)
				return false
			})
			c.migrated = true
		},
		check: func(*dataset) {
			c.await("the source has deleted its keys", func() bool { return p.Number("used_memory_dataset") < c.scale.data/4 })
		},
	}
}

// migrations summarizes the primary's jobs. message is that of a failed one.
func (c *cell) migrations() (succeeded, running bool, message string) {
	for _, job := range c.primary.MustReply("CLUSTER", "GETSLOTMIGRATIONS").Elems {
		switch state, _ := job.Get("state"); state.Text() {
		case "success":
			succeeded = true
		case "failed", "cancelled":
			text, _ := job.Get("message")
			message += text.Text() + "; "
		default:
			running = true
		}
	}
	return succeeded, running, message
}
