//go:build integration

package cluster

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// seriesOf reads the settings, rules, samples and open bucket of every time series on the primaries.
func seriesOf(nodes ...*proc.Node) map[string]string {
	all := map[string]string{}
	for _, p := range nodes {
		if p.Info("role") != "master" {
			continue
		}
		for _, key := range p.MustReply("SCAN", 0, "COUNT", 100000, "TYPE", "TSDB-TYPE").Elems[1].Texts() {
			_, settings, _ := strings.Cut(p.Do("TS.INFO", key), "chunkSize") // the earlier fields depend on the chunks
			all[key] = settings + p.Do("TS.RANGE", key, "-", "+", "LATEST")
		}
	}
	return all
}

// seriesWriter makes random writes to families of series. Each has a hash tag.
type seriesWriter struct {
	rand *rand.Rand
	now  int
}

// seriesWrites have @ for a hash tag, # for a number, % for the current time and ^ for an earlier one. Some fail.
var seriesWrites = []string{
	"TS.ADD @s % #", "TS.ADD @s % #.1", "TS.ADD @s % # LABELS l #", "TS.MADD @s % # {0}s % # {1}plain % #", "TS.ADD @s ^ # ON_DUPLICATE SUM",
	"TS.INCRBY @s # TIMESTAMP %", "TS.DECRBY @plain # TIMESTAMP %", "TS.DEL @s ^ %", "TS.ALTER @s LABELS l #",
	"TS.CREATE @avg;TS.CREATERULE @s @avg AGGREGATION avg 70", "TS.CREATE @sum;TS.CREATERULE @s @sum AGGREGATION sum 200 3",
	"TS.DELETERULE @s @sum", "RENAME @avg @moved", "DEL @moved", "RENAME @s @away;TS.ADD @away % #;RENAME @away @s", "COPY @s copy REPLACE",
}

func (w *seriesWriter) lines(count int) (lines []string) {
	for range count {
		w.now++
		fill := strings.NewReplacer("@", fmt.Sprintf("{%d}", w.rand.IntN(5)), "#", strconv.Itoa(1+w.rand.IntN(99999)),
			"%", strconv.Itoa(w.now), "^", strconv.Itoa(max(w.now-w.rand.IntN(90), 0)))
		lines = append(lines, strings.Split(fill.Replace(seriesWrites[w.rand.IntN(len(seriesWrites))]), ";")...)
	}
	return lines
}

func TestSeriesSurviveRestoresAndAStandby(t *testing.T) {
	t.Parallel()
	a, b := newSites(t, 1)
	to, w := newGrid(t, 4), &seriesWriter{rand: rand.New(rand.NewPCG(*importSeed, 0))}
	to.formOurs(0)
	restore := func(path string, flags ...string) []string {
		return proc.Words("restore", to.Nodes[0].Addr(), path, "--yes", "--flush", flags)
	}
	a.must("KEYGROUP ADD g raw: hourly:;TS.ADD raw:1 1 1;TS.CREATE hourly:1;TS.CREATERULE raw:1 hourly:1 AGGREGATION twa 10;TS.ADD raw:1 5 3")
	a.send(strings.Join(w.lines(400), ";"))
	saved := filepath.Join(t.TempDir(), "backup")
	a.Tool("backup", a.entry(), saved, "--max-pause", "10s")
	a.Tool("verify-backup", saved)
	to.Tool(restore(saved)...)
	require.Equal(t, seriesOf(a.Nodes...), seriesOf(to.Nodes...))

	a.follow()
	b.startFollower()
	a.send(strings.Join(w.lines(800), ";"))
	a.must("TS.ADD raw:1 12 9;TS.CREATE {t}x:1;TS.CREATE {t}y;TS.CREATERULE {t}x:1 {t}y AGGREGATION max 5;TS.MADD {t}x:1 1 1 {t}x:1 7 2")
	b.awaitCopy(a)
	require.Equal(t, seriesOf(a.Nodes...), seriesOf(b.Nodes...))
	to.Tool(restore(a.dir, "--time", "latest")...)
	require.Equal(t, seriesOf(a.Nodes...), seriesOf(to.Nodes...))

	for _, n := range to.Nodes {
		n.Must("FLUSHALL")
	}
	to.Nodes[0].Must("KEYGROUP", "ADD", "own", "{t}x:")
	require.Contains(t, to.ToolFails(restore(a.dir, "--time", "latest", "--skip-module-keys")...), `"{t}x:1" and "{t}y"`, "only the log has this rule")
}

func TestRulesAcrossSlotsAreRefusedOrSkipped(t *testing.T) {
	t.Parallel()
	from, to := startPeer(t, proc.Binary()), newGrid(t, 3)
	to.formOurs(0)
	mustLines(from, "TS.CREATE temp:1", "TS.CREATE temp:1:avg", "TS.CREATE {temp:1}max", "TS.ADD alone 1 1", "TS.CREATE gone",
		"TS.CREATERULE temp:1 temp:1:avg AGGREGATION avg 10", "TS.CREATERULE temp:1 {temp:1}max AGGREGATION max 10",
		"TS.CREATERULE alone gone AGGREGATION min 10", "DEL gone", "TS.MADD temp:1 1 1 temp:1 11 2", "SAVE")
	address := disguise(t, from)
	restore := []string{"restore", to.Nodes[0].Addr(), filepath.Join(from.Dir, "dump.rdb"), "--yes", "--flush"}
	refusal := to.ToolFails(restore...)
	require.Contains(t, refusal, `1 compaction rule would be in different slots of the target, such as "temp:1" and "temp:1:avg"`)
	require.Contains(t, to.ToolFails("import", to.Nodes[0].Addr(), "--from", address, "--dry-run"), "KEYGROUP ADD")
	require.Empty(t, seriesOf(to.Nodes...))

	onlyAlone := map[string]string{"alone": seriesOf(from)["alone"]}
	require.Contains(t, to.Tool(append(restore, "--skip-module-keys")...), "3 time series are skipped")
	require.Equal(t, onlyAlone, seriesOf(to.Nodes...))
	im := startImport(to, address, "--flush", "--skip-module-keys")
	im.await("3 time series are skipped", "Ready")
	mustLines(from, "TS.ADD temp:1 21 3", "TS.ADD a 1 1", "TS.CREATE b", "TS.CREATERULE a b AGGREGATION sum 10", "TS.ADD a 2 2")
	im.verifyAndCutOver()
	require.Contains(t, im.Out.String(), "5 time series are skipped")
	require.NotContains(t, im.Out.String(), "differs")
	require.Equal(t, onlyAlone, seriesOf(to.Nodes...))

	mustLines(from, "CLIENT UNPAUSE", "DEL a b")
	to.Nodes[0].Must(strings.Fields(regexp.MustCompile(`(KEYGROUP ADD .*) on the target`).FindStringSubmatch(refusal)[1]))
	to.Tool(restore...)
	require.Len(t, seriesOf(to.Nodes...), 4)
	to.awaitNoImport()
	im = startImport(to, address, "--flush", "--no-undo")
	im.await("Ready")
	require.Equal(t, seriesOf(from), seriesOf(to.Nodes...))
	mustLines(from, "RENAME temp:1:avg elsewhere")
	im.await(`such as "temp:1" and "elsewhere"`)
	require.NotZero(t, im.Code(proc.Patience))
}

func TestImportOfSeries(t *testing.T) {
	t.Parallel()
	for name, hidden := range map[string][]string{"replayed": nil, "increments without a time": {"TIMESTAMP", "NOTASTAMP"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			from, to := startPeer(t, proc.Binary(), "--ts-duplicate-policy", "max", "--ts-chunk-size-bytes", "64"), newGrid(t, 3)
			to.formOurs(0)
			w := &seriesWriter{rand: rand.New(rand.NewPCG(*importSeed, 0))}
			write := func(count int) {
				for _, line := range w.lines(count) {
					from.Reply(strings.Fields(line))
				}
			}
			write(20)
			im := startImport(to, disguise(t, from, hidden...))
			for im.Running() && !strings.Contains(im.Out.String(), "Ready") && w.now < 5000 {
				write(20)
			}
			im.await("Ready")
			im.Signal(syscall.SIGUSR2)
			write(*importRounds * 500)
			im.verifyAndCutOver()
			require.NotContains(t, im.Out.String(), "differs")
			require.NotContains(t, im.Out.String(), "not copied exactly")
			require.Equal(t, seriesOf(from), seriesOf(to.Nodes...))
		})
	}
}

func TestImportRepairsRulesAndOpenBuckets(t *testing.T) {
	t.Parallel()
	from, to := startPeer(t, proc.Binary()), newGrid(t, 3)
	to.formOurs(0)
	mustLines(from, "TS.CREATE {a}s", "TS.CREATE {a}d", "TS.CREATERULE {a}s {a}d AGGREGATION avg 10", "TS.MADD {a}s 1 1 {a}s 2 5")
	im := startImport(to, disguise(t, from))
	im.await("Ready")
	for _, n := range to.Nodes { // the others redirect
		n.Reply("TS.DELETERULE", "{a}s", "{a}d")
		n.Reply("TS.CREATERULE", "{a}s", "{a}d", "AGGREGATION", "avg", 10)
	}
	require.NotEqual(t, seriesOf(from), seriesOf(to.Nodes...))
	im.verifyAndCutOver()
	require.Contains(t, im.Out.String(), `"{a}d" differs`)
	require.Equal(t, seriesOf(from), seriesOf(to.Nodes...))
}

func TestReplicaWarnsOfOtherDefaultsForNewSeries(t *testing.T) {
	t.Parallel()
	from := startPeer(t, proc.Binary(), "--rename-command", "HELLO", "") // so it does not pass for Sextant
	mustLines(from, "TS.ADD old 1 1", "ACL SETUSER replica on >secret +ping +psync +replconf")
	follow := func(directives ...string) *proc.Node {
		return proc.NewNode(t, append(directives, "--replicaof", "127.0.0.1", strconv.Itoa(from.Port))...).Start()
	}
	same, other, blind := follow(), follow("--ts-retention-policy", "5"), follow("--masteruser", "replica", "--masterauth", "secret")
	write := func(key string, time int, warnings ...string) {
		from.Must("TS.ADD", key, time, 2)
		for i, replica := range []*proc.Node{same, other, blind} {
			replica.AwaitReply(from.Do("TS.GET", key), "TS.GET", key)
			replica.AwaitInfo("slave_inexact_types", warnings[i])
		}
	}
	write("old", 2, "", "", "")
	write("new", 1, "", "TSDB-TYPE", "TSDB-TYPE")
	other.AwaitOutput("ts-retention-policy")
	from.Must("CONFIG", "SET", "ts-duplicate-policy", "max")
	write("later", 1, "TSDB-TYPE", "TSDB-TYPE", "TSDB-TYPE")
}

func TestSeriesOfAnotherModuleAreSkippedOnRequest(t *testing.T) {
	t.Parallel()
	from, to := startPeer(t, laterPeer(t, "valkey"), "--loadmodule", buildModule(t, "otherseries")), newGrid(t, 3)
	to.formOurs(0)
	mustLines(from, "SET plain 1", "TS.ADD old 1 1", "SAVE")
	const skipped = `1 keys of module type "TSDB-TYPE" are skipped`
	restore := []string{"restore", to.Nodes[0].Addr(), filepath.Join(from.Dir, "dump.rdb"), "--yes"}
	require.Contains(t, to.ToolFails(restore...), "--skip-module-keys")
	require.Contains(t, to.Tool(append(restore, "--skip-module-keys")...), skipped)

	im := startImport(to, from.Addr(), "--flush", "--skip-module-keys")
	im.await(skipped, "Ready")
	mustLines(from, "TS.ADD old 2 2", "TS.ADD new 1 1")
	im.verifyAndCutOver()
	require.Equal(t, map[string]string{"plain": "1 expires -1"}, contentsOf(t, to.Nodes...))
	require.Contains(t, from.Info("cmdstat_dump"), "calls=2,", "each verification reads only the string")
}

func TestImportKeepsTheLastBucketOfADeletedSeries(t *testing.T) {
	t.Parallel()
	from, to := startPeer(t, proc.Binary()), newGrid(t, 3)
	to.formOurs(0)
	mustLines(from, "TS.CREATE {a}s", "TS.CREATE {a}d", "TS.CREATERULE {a}s {a}d AGGREGATION sum 10", "TS.ADD {a}s 1 7")
	im := startImport(to, disguise(t, from, "TIMESTAMP", "NOTASTAMP"), "--no-verify")
	im.await("Ready")
	from.Must("EVAL", "redis.call('TS.INCRBY', KEYS[1], 1) redis.call('DEL', KEYS[1])", 1, "{a}s") // the rule ends while its source is stale
	im.Signal(syscall.SIGUSR1)
	im.await("[OK]")
	require.Contains(t, seriesOf(to.Nodes...)["{a}d"], "[[0 7]]")
}

func TestImportPlanChecksThePermissionsForSeries(t *testing.T) {
	t.Parallel()
	from, to := startPeer(t, proc.Binary()), newGrid(t, 3)
	to.formOurs(0)
	mustLines(from, "SET plain 1", "ACL SETUSER mover on >secret ~* &* +@all -ts.info")
	plan := []string{
		"import", to.Nodes[0].Addr(), "--from", disguise(t, from), "--from-user", "mover", "--from-pass", "secret", "--skip-module-keys", "--dry-run",
	}
	to.Tool(plan...)
	mustLines(from, "TS.ADD s 1 1")
	require.Contains(t, to.ToolFails(plan...), "lacks +ts.info")
}

func TestImportPlanScansOnlyPartOfASourceWithoutSeries(t *testing.T) {
	t.Parallel()
	from, to := startPeer(t, proc.Binary(), "--enable-debug-command", "yes"), newGrid(t, 3)
	to.formOurs(0)
	from.Must("DEBUG", "POPULATE", 600_000)
	// Without a confirmation, the command ends after its plan. A dry run would also check every key.
	require.Contains(t, to.ToolFails("import", to.Nodes[0].Addr(), "--from", disguise(t, from)), "Copy 600000 keys")
	var scans int
	_, err := fmt.Sscanf(from.Info("cmdstat_scan"), "calls=%d", &scans)
	require.NoError(t, err)
	require.InDelta(t, 256, scans, 50)
}
