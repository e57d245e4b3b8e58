//go:build integration

package stored

import (
	"fmt"
	"os"
	"strings"

	"filippo.io/age"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// The ports of a standby, and of the new cluster of a restore.
const (
	standbyPort = firstPort + 10
	restorePort = firstPort + 20
)

func writeBackup(f *fixture) {
	c := f.cluster(firstPort, 3)
	if f.has("0.4.0") { // earlier backups omit the shared state
		endpoint := c.endpoint()
		c.form()
		share(endpoint)
	} else {
		c.form()
	}
	c.fill().recordData()
	c.tool("backup", f.path("backup"))
	if f.has("0.4.0") {
		identity, err := age.GenerateX25519Identity()
		require.NoError(f.t, err)
		f.writeFile("identity", identity.String())
		c.tool("backup", f.path("encrypted"), "--compress", "--encrypt-to", identity.Recipient())
	}
	c.Kill(c.Nodes...)
	for _, n := range c.Nodes {
		require.NoError(f.t, os.RemoveAll(n.Dir))
	}
}

// restore loads a backup or an archive into a new cluster, and compares its data before and after a restart.
func (f *fixture) restore(name string, flags ...string) *cluster {
	c := f.cluster(restorePort, 3, snapshots...).form()
	if f.has("0.4.0") {
		flags = append(flags, "--settings")
	}
	c.tool("restore", f.path(name), "--yes", flags)
	f.compareShards(c.Nodes)
	c.Stop(c.Nodes...)
	c.Start(c.Nodes...)
	f.compareShards(c.Nodes)
	if f.has("0.4.0") {
		c.awaitShared()
	}
	return c
}

func readBackup(f *fixture) {
	f.restore("backup").MustRun(f.program, "cluster", "verify-backup", f.path("backup"))
}

func readEncryptedBackup(f *fixture) { f.restore("encrypted", "--identity", f.path("identity")) }

// sites is an active cluster, its continuous archive, and a standby of that archive.
type sites struct {
	f               *fixture
	active, standby *cluster
	endpoint        *proc.Node // of the active cluster
}

func (f *fixture) sites() *sites {
	s := &sites{f: f, active: f.cluster(firstPort, 3, "--appendonly", "yes"), standby: f.cluster(standbyPort, 3, "--appendonly", "yes")}
	s.endpoint = s.active.endpoint()
	return s
}

// follow starts the archiver or the follower of a cluster, and waits until it has printed event.
func (s *sites) follow(c *cluster, verb, event string, flags ...string) *proc.Process {
	tool := proc.Prepare(s.f.t, c.toolArgv(verb, s.f.path("archive"), "--follow", "--yes", flags)...)
	tool.Serve(proc.Patience, func() bool { return strings.Contains(tool.Out.String(), event) })
	return tool
}

// awaitCopy waits until the standby has every write so far. It writes to each shard, whose log is in order.
func (s *sites) awaitCopy(mark string) {
	for _, tag := range tags {
		s.endpoint.MustRetry("SET", tag+"mark", mark)
	}
	for i, tag := range tags {
		s.standby.Nodes[i].AwaitReply(mark, "GET", tag+"mark")
	}
}

// The base of the archive has the datasets and the shared state. Its log has an index, a transaction and more datasets.
func writeStandby(f *fixture) {
	s := f.sites()
	s.active.form()
	s.standby.form()
	share(s.endpoint)
	s.active.fill()
	archiver := s.follow(s.active, "backup", "saved the base", "--max-pause", "10s")
	follower := s.follow(s.standby, "restore", "following", "--settings")
	mustAll(s.endpoint, commands("FT.CREATE docs PREFIX 1 doc SCHEMA title TEXT", "HSET doc title oak",
		"MSET {a}string a {b}string b {c}string c"))
	for i, tag := range tags {
		logged := &dataset{prefix: tag + "log"}
		logged.addTypes(f.version, small)
		mustAll(s.active.Nodes[i], logged.writes)
	}
	s.awaitCopy("written")
	s.standby.awaitIndex()
	for i, tag := range tags {
		logged := &dataset{prefix: tag + "log"}
		logged.addTypes(f.version, small)
		f.record(fmt.Sprint("shard", i), append(shardData(f.version, tag).reads, logged.reads...), s.active.Nodes[i])
	}
	archiver.Kill()
	follower.Kill()
	s.active.Stop(s.active.Nodes...)
	s.standby.Stop(s.standby.Nodes...)
}

func (c *cluster) awaitIndex() {
	c.Nodes[0].AwaitReply("[1 doc]", "FT.SEARCH", "docs", "oak", "NOCONTENT")
}

func readArchive(f *fixture) { f.restore("archive", "--time", "latest").awaitIndex() }

func readStandby(f *fixture) {
	s := f.sites()
	s.standby.twice(func() {
		f.compareShards(s.standby.Nodes)
		s.standby.awaitIndex()
		for i, n := range s.standby.Nodes {
			for _, write := range commands("SET "+tags[i]+" 1", "FLUSHALL", "FUNCTION FLUSH", "FT.DROPINDEX docs DD") {
				require.ErrorContains(f.t, n.Reply(write).Err(), "against a standby cluster", write)
			}
		}
	})

	// Both tools continue the archive.
	s.active.Start(s.active.Nodes...)
	f.compareShards(s.active.Nodes)
	s.active.awaitHealthy()
	s.follow(s.active, "backup", "", "--max-pause", "10s")
	s.follow(s.standby, "restore", "following", "--settings")
	s.awaitCopy("continued")
	f.compareShards(s.standby.Nodes)
}
