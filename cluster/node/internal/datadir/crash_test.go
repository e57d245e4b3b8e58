package datadir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/node/internal/logging"
	"github.com/sextantdb/sextant/cluster/shard"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/journal"
	"github.com/sextantdb/sextant/store/persist"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/snapshot"
)

var discardLog = logging.New(io.Discard, "", "nothing", false)

// generation maps the relative paths of data files to their content.
type generation map[string]string

// promises are what a server has guaranteed so far. Each write adds a key, so a number of keys identifies the data.
type promises struct {
	acked, durable int64
	kept           []generation // the kept directory holds one of these
	damaged        generation   // the files that the test has damaged, until they are replaced
	exports        []string     // the export log holds one of these
}

// server drives a Dir and the real persistence code in the order that a node does.
type server struct {
	Dir
	t        *testing.T
	disk     *crashDisk
	config   atomic.Pointer[Settings]
	promised *promises // written under disk.mu
	store    *store.Store
	journal  *journal.Stream
}

func (s *server) Complete(complete bool)      { s.AOFComplete(complete) }
func (s *server) Fatal(err error)             { s.t.Error(err) }
func (*server) Synced(int64)                  {}
func (*server) Wrote()                        {}
func (*server) WriteFailed()                  {}
func (*server) HealthChanged()                {}
func (*server) Latency(string, time.Duration) {}

func (s *server) must(err error) {
	s.t.Helper()
	require.NoError(s.t, err)
}

func (s *server) promise(change func(*promises)) {
	s.disk.mu.Lock()
	defer s.disk.mu.Unlock()
	change(s.promised)
}

// start starts a server, and checks the promises of the previous one.
func start(t *testing.T, disk *crashDisk, v Settings, p *promises) (*server, shard.Recovery) {
	keys, err := store.New(store.Options{Databases: 1, Stripes: 1, NoSlots: true, HashSeed: [2]uint64{1, 2}, RandSeed: 3})
	require.NoError(t, err)
	s := &server{t: t, disk: disk, promised: p, store: keys, journal: journal.New(strings.Repeat("a", 40), 0, 0, true)}
	s.config.Store(&v)
	s.Open(disk, func() Settings { return *s.config.Load() }, persist.NewManager(persist.Options{
		Store: keys, Source: snapshot.NewSource(keys), FS: disk, Now: time.Now, PID: 9999999, Replace: s.ReplaceRDB,
		Settings: func() persist.Settings { return persist.Settings{Dir: v.Dir, Filename: v.DBFilename, Checksum: true} },
	}, s.journal, func() persist.AOFSettings { // write performs the fsync of appendfsync always
		return persist.AOFSettings{
			Dir: v.Dir, DirName: v.AppendDirname, Filename: v.AppendFilename, Fsync: persist.FsyncNo,
			LoadTruncated: true, RDBPreamble: true, Checksum: true, RecordChecksums: true,
		}
	}, s), discardLog)
	for name := range s.read(v.Dir, "") {
		require.NotRegexp(t, `temp-(\d|previous|rewrite|sync)|\.new`, name, "a temporary file is left")
	}
	s.checkKept()
	s.must(s.ChooseFiles())
	exports, _ := s.migrationFiles().ReadExports()
	require.Contains(t, p.exports, string(exports))

	recovery := s.Inspect(shard.Config{Cluster: v.Cluster, Strict: v.Cluster}).Recovery
	require.False(t, recovery.Replaced, "the server's own files count as a restore")
	err = s.load()
	s.Loaded()
	s.must(s.DropDeparture())
	if p.damaged != nil && errors.Is(err, persist.ErrDamaged) {
		s.must(s.RenewProof())
		s.repair()
		return s, recovery
	}
	s.must(err)
	loaded := keys.TotalKeys()
	require.GreaterOrEqual(t, loaded, p.durable, "durable writes are lost")
	if recovery.Complete {
		require.GreaterOrEqual(t, loaded, p.acked, "an incomplete copy counts as complete")
	}
	s.promise(func(p *promises) { p.acked = min(p.acked, loaded) })
	if v.AppendOnly {
		if at := s.ResumePoint(); at != nil {
			require.Equal(t, loaded, at.Offset, "the resume point describes other data")
		}
		s.must(s.OpenAOF(t.Context()))
	}
	s.must(s.RenewProof())
	return s, recovery
}

func (s *server) load() error {
	if s.LoadsAOF() {
		_, err := s.aof.Load(s.t.Context(), s.files.Loader, persist.AOFLoad{
			Reset: func() {}, Known: func([]byte) bool { return true },
			Apply: func(argv [][]byte) error {
				if string(argv[0]) == "SET" {
					s.put(argv[1])
				}
				return nil
			},
		})
		return err
	}
	if _, err := s.files.Loader.File(s.t.Context(), s.settings().rdbPath(), persist.LoadOptions{}); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func (s *server) put(key []byte) {
	var t store.Txn
	t.Begin(s.store, 1, slot.Of(key))
	t.SetString(key, key, store.NoExpire)
	t.End()
}

func (s *server) addKey() []byte {
	key := strconv.AppendInt(nil, s.store.TotalKeys(), 10)
	s.put(key)
	return key
}

func (s *server) acknowledge(durable bool) {
	s.promise(func(p *promises) {
		p.acked = s.store.TotalKeys()
		if durable {
			p.durable = p.acked
		}
	})
}

func (s *server) write() {
	var e journal.Effects
	key, v := s.addKey(), s.settings()
	e.Append(0, []byte("SET"), key, key)
	s.journal.Append(&e)
	s.must(s.aof.Flush(v.FsyncAlways))
	s.acknowledge(v.AppendOnly && v.FsyncAlways)
}

// save makes the data in memory durable.
func (s *server) save() {
	for s.aof.Waiting() || s.aof.Rewriting() { // polls as the node's cron does
		s.aof.Cron()
		time.Sleep(100 * time.Microsecond)
	}
	if s.settings().AppendOnly {
		s.must(s.aof.Flush(true))
	} else {
		s.must(s.files.Save(s.t.Context()))
	}
	s.acknowledge(true)
}

func (s *server) configure(change func(*Settings)) {
	v := s.settings()
	change(&v)
	s.config.Store(&v)
	if !v.FsyncAlways {
		s.must(s.RenewProof())
	}
	s.MarkAlways()
}

func (s *server) close() {
	s.must(s.files.Close())
	s.store.Close()
}

func (s *server) shutDown() {
	if s.settings().AppendOnly {
		s.SaveResumePoint(&rdb.Replication{Offset: s.store.TotalKeys()})
	}
	s.must(s.MarkComplete())
	s.close()
	if s.settings().Cluster {
		s.RecordDeparture(shard.Departure{Led: 1})
	}
}

// read returns the files at or below name in root.
func (s *server) read(root, name string) generation {
	g := generation{}
	entries, _ := s.fs.ReadDir(filepath.Join(root, name))
	for _, e := range entries {
		maps.Copy(g, s.read(root, filepath.Join(name, e.Name())))
	}
	if text, err := s.fs.readFile(filepath.Join(root, name)); err == nil && len(entries) == 0 {
		g[name] = string(text)
	}
	return g
}

func (s *server) dataFiles() generation {
	v := s.settings()
	if v.AppendOnly {
		files := s.read(v.Dir, v.AppendDirname)
		maps.DeleteFunc(files, func(name, _ string) bool { return strings.HasSuffix(name, ownerSuffix) })
		return files
	}
	return s.read(v.Dir, v.DBFilename)
}

func (s *server) checkKept() {
	got := s.read(keptDir(s.settings()), "")
	require.True(s.t, slices.ContainsFunc(s.promised.kept, func(want generation) bool {
		return maps.EqualFunc(got, want, strings.HasPrefix) // the last AOF file may still grow
	}), "the kept generation is partial or lost: %q", slices.Sorted(maps.Keys(got)))
}

// keep runs a change of the kept generation to want.
func (s *server) keep(want generation, change func()) {
	s.promise(func(p *promises) { p.kept = append(slices.Clip(p.kept), want) })
	change()
	s.promise(func(p *promises) { p.kept = []generation{want} })
	s.checkKept()
}

// fullSync takes new data from a primary that lacks this server's writes.
func (s *server) fullSync() {
	s.save()
	s.keep(s.dataFiles(), func() { s.KeepIfDiverged(nil, func(*rdb.Replication) bool { return false }) })
	s.addKey()
	s.journal.Reset(journal.History{ID: strings.Repeat("b", 40)}, 0, false)
	s.must(s.DropProof())
	_ = s.aof.Flush(false) // makes the AOF notice the new history
	require.Equal(s.t, s.settings().AppendOnly, s.aof.Waiting())
	s.acknowledge(false)
}

// primarySnapshot returns an RDB file with one key more than the server has.
func (s *server) primarySnapshot() []byte {
	v := Settings{Dir: "/", DBFilename: "dump.rdb", StateFile: "/nodes.conf"}
	primary, _ := start(s.t, newCrashDisk(), v, &promises{kept: []generation{{}}, exports: []string{""}})
	defer primary.close()
	for primary.store.TotalKeys() <= s.store.TotalKeys() {
		primary.addKey()
	}
	primary.save()
	return []byte(primary.dataFiles()[v.DBFilename])
}

// syncFromFile is fullSync through a received file, which becomes the RDB file and the AOF's base. It repeats the file operations
// of loadFile in cluster/repl, whose own tests cut the power between them.
func (s *server) syncFromFile() {
	s.save()
	v := s.settings()
	temp := func(purpose string) string { return v.path("temp-sync-" + purpose + "-9999999.rdb") }
	file, err := s.fs.Create(temp("from"))
	s.must(err)
	_, err = file.Write(s.primarySnapshot())
	s.must(err)
	s.keep(s.dataFiles(), func() { s.KeepIfDiverged(nil, func(*rdb.Replication) bool { return false }) })
	s.must(s.fs.Link(temp("from"), temp("base")))
	_ = s.fs.Link(v.rdbPath(), temp("old")) // there may be no RDB file
	s.must(errors.Join(file.Sync(), file.Close()))
	s.must(s.files.Saver.Supersede(func() error { return s.fs.Rename(temp("from"), v.rdbPath()) }))
	s.must(s.fs.SyncDir(v.Dir))
	s.ReceivedRDB()
	s.promise(func(p *promises) { p.durable++ }) // a start must load the received file
	s.must(s.aof.AdoptBase(temp("base"), func(cut func()) error {
		s.addKey()
		s.journal.Reset(journal.History{ID: strings.Repeat("c", 40)}, 0, false)
		cut()
		return s.DropProof()
	}))
	require.False(s.t, s.aof.Waiting(), "the AOF has not adopted the file")
	s.acknowledge(true)
	s.must(errors.Join(s.fs.RemoveAll(temp("old")), s.fs.RemoveAll(temp("base"))))
}

// repair replaces damaged files with a primary's data.
func (s *server) repair() {
	s.keep(s.promised.damaged, s.KeepDamaged)
	for s.store.TotalKeys() < s.promised.acked {
		s.addKey()
	}
	s.must(s.ReplaceDamaged(func() {}))
	s.save()
	s.promise(func(p *promises) { p.damaged = nil })
}

func (s *server) migrationFiles() *MigrationFiles {
	return &MigrationFiles{Dir: &s.Dir, Restoring: func() bool { return false }}
}

// crashPoint is the state just before a file operation.
type crashPoint struct {
	op       string
	disk     *crashDisk
	promised promises
}

// lifecycle takes a server through every change of its files, and returns the crash points.
func lifecycle(t *testing.T, v Settings) (points []crashPoint) {
	disk, p := newCrashDisk(), &promises{kept: []generation{{}}, exports: []string{""}}
	state := new(topology.Log).Begin(1, []topology.Record{{Key: "self", Value: "id saves=1"}})
	require.NoError(t, newFileSystem(disk).replaceDurably(v.StateFile, string(state)))
	require.NoError(t, errors.Join(disk.Mkdir(v.Dir), disk.SyncDir("/")))
	record := func(op string) { points = append(points, crashPoint{op, disk.killedLocked(), *p}) }
	disk.before = record

	s, _ := start(t, disk, v, p)
	s.write()
	s.save()
	s.shutDown()
	s, recovery := start(t, disk, v, p)
	require.True(t, recovery.Complete)
	for range 2 {
		s.write()
		s.configure(func(v *Settings) { v.FsyncAlways = !v.FsyncAlways })
	}
	for _, text := range []string{"first", "second", ""} {
		s.promise(func(p *promises) { p.exports = []string{p.exports[0], text} })
		s.must(s.migrationFiles().WriteExports([]byte(text)))
		s.promise(func(p *promises) { p.exports = []string{text} })
	}
	for range 2 { // also beside an AOF, which must win afterwards
		s.must(s.files.Save(t.Context()))
		s.write()
	}
	s.syncFromFile()
	s.write()
	s.fullSync()
	s.fullSync()
	if !v.AppendOnly { // with an AOF, this is SHUTDOWN FORCE before the new base exists
		s.save()
	}
	s.shutDown()
	s, _ = start(t, disk, v, p)
	s.write()
	s.close()

	disk.before = nil
	path := v.rdbPath()
	if v.AppendOnly {
		path = filepath.Join(v.Dir, v.AppendDirname, v.AppendFilename+".manifest")
	}
	s.must(s.fs.replaceDurably(path, "REDIS0010\x00"))
	p.damaged, p.durable, disk.before = s.dataFiles(), 0, record
	s, _ = start(t, disk, v, p)
	s.keep(generation{}, func() { s.ReleaseKeptIfFull(syscall.ENOSPC) })
	s.shutDown()
	record("the end")
	return points
}

// rollback runs a server with an AOF, without one, and with one again. It returns the crash points from the second run on, whose
// servers all start with an AOF.
func rollback(t *testing.T, v Settings) (points []crashPoint) {
	disk, p := newCrashDisk(), &promises{kept: []generation{{}}, exports: []string{""}}
	require.NoError(t, errors.Join(disk.Mkdir(v.Dir), disk.SyncDir("/")))
	s, _ := start(t, disk, v, p)
	s.write()
	s.must(s.files.Save(t.Context()))
	s.shutDown()
	p.kept = append(p.kept, s.dataFiles())
	disk.before = func(op string) { points = append(points, crashPoint{op, disk.killedLocked(), *p}) }
	for _, v.AppendOnly = range []bool{false, true} {
		s, _ = start(t, disk, v, p)
		for range 2 {
			s.write()
			s.save()
		}
		s.shutDown()
	}
	return points
}

// upgrade runs a server without an AOF, and then with one. It returns the crash points of the second run.
func upgrade(t *testing.T, v Settings) (points []crashPoint) {
	disk, p := newCrashDisk(), &promises{kept: []generation{{}}, exports: []string{""}}
	state := new(topology.Log).Begin(1, []topology.Record{{Key: "self", Value: "id saves=1"}})
	require.NoError(t, newFileSystem(disk).replaceDurably(v.StateFile, string(state)))
	require.NoError(t, errors.Join(disk.Mkdir(v.Dir), disk.SyncDir("/")))
	v.AppendOnly = false
	s, _ := start(t, disk, v, p)
	s.write()
	s.save()
	s.shutDown()
	disk.before = func(op string) { points = append(points, crashPoint{op, disk.killedLocked(), *p}) }
	v.AppendOnly = true
	s, recovery := start(t, disk, v, p)
	require.Equal(t, shard.Recovery{Complete: true, LedIn: 1}, recovery, "the start that creates the AOF follows a clean shutdown")
	s.write()
	s.save()
	s.shutDown()
	return points
}

func TestCrashAtEveryFileOperation(t *testing.T) {
	for name, c := range map[string]struct {
		Settings
		run func(*testing.T, Settings) []crashPoint
	}{
		"standalone RDB": {Settings{}, lifecycle},
		"standalone AOF": {Settings{AppendOnly: true, DefaultAOF: true}, lifecycle},
		"cluster RDB":    {Settings{Cluster: true}, lifecycle},
		"cluster AOF":    {Settings{Cluster: true, AppendOnly: true, FsyncAlways: true}, lifecycle},
		"rollback":       {Settings{AppendOnly: true}, rollback},

		"upgrade to the default AOF":  {Settings{Cluster: true, AppendOnly: true, DefaultAOF: true, SavePoints: true}, upgrade},
		"rollback of the default AOF": {Settings{AppendOnly: true, DefaultAOF: true, SavePoints: true}, rollback},
	} {
		v := c.Settings
		v.Dir, v.DBFilename, v.AppendDirname, v.AppendFilename, v.StateFile = "/data", "dump.rdb", "aof", "log", "/nodes.conf"
		t.Run(name, func(t *testing.T) {
			random := rand.New(rand.NewPCG(1, 2))
			none, some := func(int) int { return 0 }, func(n int) int { return random.IntN(n + 1) }
			for i, at := range c.run(t, v) {
				for _, crash := range []struct {
					name string
					disk *crashDisk
				}{{"power cut", at.disk.powerCut(none)}, {"partial power cut", at.disk.powerCut(some)}, {"kill", at.disk}} {
					t.Run(fmt.Sprint(i, " ", crash.name, " before ", at.op), func(t *testing.T) {
						p := at.promised
						s, _ := start(t, crash.disk, v, &p)
						started := crashPoint{disk: crash.disk.powerCut(none), promised: p}
						s.write()
						written := crashPoint{disk: crash.disk.powerCut(none), promised: p}
						s.close()
						if crash.name != "kill" {
							return
						}
						// The new process must not depend on changes that the killed one left unsynced.
						for _, second := range []crashPoint{started, written} {
							s, _ = start(t, second.disk, v, &second.promised)
							s.close()
						}
					})
				}
			}
		})
	}
}
