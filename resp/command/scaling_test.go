package command_test

import (
	"bytes"
	"math/rand/v2"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/bitmap"
	"github.com/sextantdb/sextant/resp/command/commandtest"
	"github.com/sextantdb/sextant/resp/command/generic"
	"github.com/sextantdb/sextant/resp/command/geo"
	"github.com/sextantdb/sextant/resp/command/hash"
	"github.com/sextantdb/sextant/resp/command/hll"
	"github.com/sextantdb/sextant/resp/command/list"
	"github.com/sextantdb/sextant/resp/command/set"
	"github.com/sextantdb/sextant/resp/command/sorting"
	"github.com/sextantdb/sextant/resp/command/str"
	"github.com/sextantdb/sextant/resp/command/stream"
	"github.com/sextantdb/sextant/resp/command/zset"
	"github.com/sextantdb/sextant/store/value"
)

// A workload is commands separated by semicolons, written for a size n. # stands for n. Text in braces is repeated n times,
// with % counting from 1 to n and @ going through the same numbers in a scattered order. The clock advances 1 ms per
// measured command.
var scalingWorkloads = []struct {
	name, setup string
	measured    []string
}{
	{"empty", "", []string{
		"MSET {k% v}", "MSETNX {k% v}", "MSETEX # {k% v} EX 100", "HSET h {f% v}", "HSETEX h EX 100 FIELDS # {f% v}", "SADD s {@}",
		"ZADD z {@ m%}", "LPUSH l {v%}", "RPUSH l {v%}", "XADD x * {f% v}", "GEOADD g {1.@ 2.% m%}", "PFADD p {m%}",
		"BITFIELD b {SET u8 %0 1}", "{APPEND k 0123456789;}", "{SETBIT b %00 1;}", "LMPOP # {k%} LEFT", "ZMPOP # {k%} MIN",
	}},
	{"strings", "MSET {k% @}; RPUSH l {%}; RPUSH one 1", []string{
		"MGET {k@}", "DEL {k@}", "UNLINK {k@}", "EXISTS {k@}", "TOUCH {k@}", "BITOP OR d {k%}", "SORT l BY k*", "SORT l BY k* ALPHA",
		"SORT one {GET k*}",
	}},
	{"expired keys", "{SET k% v PX 1;}", []string{"GET a; MGET {k%}"}},
	{"hash", "HSET h {f% v}", []string{
		"HMGET h {f@}", "HDEL h {f@}", "HGETDEL h FIELDS # {f@}", "HGETEX h EX 100 FIELDS # {f@}", "HEXPIRE h 100 FIELDS # {f@}",
		"{HPEXPIRE h @000000 FIELDS 1 f%;}", "{HRANDFIELD h;}", "{HSCAN h @;}",
	}},
	{"expiring fields", "HSET h {f% v}; {HPEXPIRE h % FIELDS 1 f%;}", []string{
		"{HGET h f@;}", "{HLEN h;}", "{HSET h g% v;}", "HTTL h FIELDS # {f@}", "HPERSIST h FIELDS # {f%}",
	}},
	{"expired fields", "HSET h {g% v}; HSETEX h PX 1 FIELDS # {f% v}", []string{"GET a; HSET h a v", "GET a; HRANDFIELD h -#"}},
	{"set", "SADD s {m%}", []string{"SMISMEMBER s {m@}", "SREM s {m@}", "{SPOP s;}", "SRANDMEMBER s -#", "{SMOVE s t m@;}"}},
	{"expiring members", "{SADDEX s PX %000 MEMBERS 1 m%;}", []string{
		"{SISMEMBER s m@;}", "{SCARD s;}", "{SADDEX s PX @000 MEMBERS 1 n%;}", "STTL s MEMBERS # {m@}", "SPERSIST s MEMBERS # {m%}", "SUNIONSTORE d s s",
	}},
	{"sets", "SADD s {m%}; {SADD s% a m%0;}", []string{"SUNION {s%}", "SINTER {s%}", "SINTERCARD # {s%}", "SDIFF s {s%}"}},
	{"sorted set", "ZADD z {@ m%}", []string{
		"ZMSCORE z {m@}", "ZREM z {m%}", "{ZINCRBY z @ m%;}", "{ZRANK z m%;}", "{ZPOPMIN z;}", "{ZCOUNT z 0 @;}", "ZRANDMEMBER z -#",
		"{ZRANGE z 0 +inf BYSCORE LIMIT @ 1;}", "GEOPOS z {m@}", "GEOHASH z {m@}",
	}},
	{"sorted sets", "ZADD z1 {1 m%}; {ZADD z% 1 a 1 m%0;}", []string{"ZUNION # {z%} WEIGHTS {2}", "ZINTER # {z%}", "ZDIFF # {z%}"}},
	{"list", "RPUSH l {" + strings.Repeat("v", 100) + " a}", []string{
		"{LPOP l;}", "{LMOVE l l RIGHT LEFT;}", "{LPUSH l v; LTRIM l 0 #;}", "LREM l 0 a", "LPOS l a COUNT 0", "LPOS l a RANK -#",
	}},
	{"hyperloglogs", "{PFADD p% m%;}", []string{"PFCOUNT {p%}", "PFMERGE d {p%}"}},
	{"stream", "{XADD x % f v;} XGROUP CREATE x g 0", []string{
		"XDEL x {@}", "XDELEX x IDS # {@}", "{XRANGE x @ + COUNT 1;}", "{XADD x MAXLEN # * f v;}", "{XADD x ACKED MAXLEN 10 * f v;}",
		"{XREADGROUP GROUP g c COUNT 1 STREAMS x >;}", "{XINFO STREAM x;}",
	}},
	{"streams", "{XADD x% 1 f v; XGROUP CREATE x% g 0;}", []string{"XREAD STREAMS {x%} {0}", "XREADGROUP GROUP g c STREAMS {x%} {>}"}},
	{"pending entries", "{XADD x % f v;} XGROUP CREATE x g 0; XREADGROUP GROUP g c STREAMS x >", []string{
		"XACK x g {@}", "XACKDEL x g IDS # {@}", "XCLAIM x g d 0 {@}", "{XAUTOCLAIM x g d 0 @ COUNT 1;}", "{XPENDING x g;}",
		"{XPENDING x g @ + 1;}", "XGROUP DELCONSUMER x g c", "XTRIM x MAXLEN 0 DELREF", "{XACK x g @; XTRIM x MAXLEN 0 ACKED;}",
	}},
	{"redelivery", "{XADD x % f v;} XGROUP CREATE x g 0; XREADGROUP GROUP g c STREAMS x >", []string{
		"XNACK x g FAIL IDS # {@}", "{XNACK x g FAIL IDS 1 @; XREADGROUP GROUP g d COUNT 1 CLAIM 1000000 STREAMS x >;}",
		"{XREADGROUP GROUP g d COUNT 1 CLAIM 0 STREAMS x >;}", "{XDEL x %; XREADGROUP GROUP g d COUNT 1 CLAIM 0 STREAMS x >;}",
	}},
	{"idempotent producers", "{XADD x IDMP p% m * f v;}", []string{
		"{XADD x IDMP p@ m * f v;}", "{XADD x IDMP p@ n * f v;}", "{XADD x IDMP p1 m% * f v;}", "{XINFO STREAM x;}",
		"XADD x IDMPAUTO p * {f% v}",
	}},
	{"consumers", "XGROUP CREATE x g 0 MKSTREAM; {XGROUP CREATECONSUMER x g c%;}", []string{
		"{XADD x * f v; XREADGROUP GROUP g c@ STREAMS x >;}", "{XGROUP DELCONSUMER x g c@; XGROUP CREATECONSUMER x g c@;}",
	}},
	{"groups", "{XGROUP CREATE x g% 0 MKSTREAM;}", []string{
		"{XADD x * f v; XREADGROUP GROUP g@ c COUNT 1 STREAMS x >;}", "{XGROUP DESTROY x g@; XGROUP CREATE x g@ 0;}",
	}},
}

// BenchmarkKeyScaling runs each workload at two sizes and reports as "growth" how much more CPU time one element or command
// takes at ten times the size: about 1 if cost follows the work, and up to 10 if it is quadratic. Use -benchtime 1x.
func BenchmarkKeyScaling(b *testing.B) {
	const size = 5000
	for _, w := range scalingWorkloads {
		for _, measured := range w.measured {
			b.Run(w.name+"/"+measured, func(b *testing.B) {
				var small, large float64
				for b.Loop() {
					small += workloadNanos(b, w.setup, measured, size)
					large += workloadNanos(b, w.setup, measured, 10*size)
				}
				b.ReportMetric(large/float64(b.N), "ns/op")
				b.ReportMetric(large/small, "growth")
			})
		}
	}
}

func TestKeyScalingWorkloadsAreValid(t *testing.T) {
	bench := dataBench(t)
	for _, w := range scalingWorkloads {
		for _, measured := range w.measured {
			bench.Again(t)
			c := bench.Client(0)
			for _, line := range expandWorkload(w.setup+";"+measured, 1) {
				require.NotRegexp(t, "ERR|WRONGTYPE|NOGROUP", c.Do(strings.Fields(line)...).String(), line)
			}
		}
	}
}

// runWorkload returns the result of the last command.
func runWorkload(c *commandtest.Client, workload string, n int) (last string) {
	for _, line := range expandWorkload(workload, n) {
		last = c.Do(strings.Fields(line)...).String()
	}
	return last
}

func TestZDiffOfManySmallSets(t *testing.T) {
	c := dataBench(t).Client(0)
	want := runWorkload(c, "ZADD z {@ m%}; {SADD s% m%0; SADD all m%0;} ZDIFF 2 z all WITHSCORES", 99)
	require.Equal(t, want, runWorkload(c, "ZDIFF 100 z {s%} WITHSCORES", 99))
}

func TestSortCopiesARepeatedWeightOnce(t *testing.T) {
	c := dataBench(t).Client(0)
	runWorkload(c, "RPUSH l {1 2}; RPUSH sorted {2} {1}; SETRANGE k1 1000000 b; SETRANGE k2 1000000 a", 50)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	got := runWorkload(c, "SORT l BY k* ALPHA", 0)
	runtime.ReadMemStats(&after)
	require.Equal(t, runWorkload(c, "LRANGE sorted 0 -1", 0), got)
	require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(30<<20))
}

func dataBench(t testing.TB) *commandtest.Bench {
	no, maxBulk, limits := func() bool { return false }, func() int64 { return 512 << 20 }, value.UsualLimits
	zsets := zset.Commands(zset.Options{Limits: limits, Rand: rand.Uint64})
	return commandtest.New(t, zsets,
		str.Commands(str.Options{MaxBulk: maxBulk, LazyExpire: no}),
		generic.Commands(generic.Options{LFU: no, Compress: no, LazyExpire: no, LazyServerDel: no}),
		bitmap.Commands(bitmap.Options{MaxBulk: maxBulk}),
		hll.Commands(hll.Options{SparseMax: func() int { return 3000 }}),
		geo.Commands(geo.Options{Limits: limits, ZAdd: command.Handler(zsets, "ZADD")}),
		sorting.Commands(sorting.Options{Limits: limits}),
		hash.Commands(hash.Options{Limits: limits, Rand: rand.Uint64}),
		set.Commands(set.Options{Limits: limits, Rand: rand.Uint64, LazyServerDel: no}),
		list.Commands(list.Options{Limits: limits}),
		stream.Commands(stream.Options{Limits: limits}))
}

var repeatedText = regexp.MustCompile(`\{.*?\}`)

func expandWorkload(workload string, n int) (lines []string) {
	text := repeatedText.ReplaceAllStringFunc(strings.ReplaceAll(workload, "#", strconv.Itoa(n)), func(part string) string {
		var all strings.Builder
		for i := range n {
			one := strings.ReplaceAll(part[1:len(part)-1], "%", strconv.Itoa(i+1))
			all.WriteString(strings.ReplaceAll(one, "@", strconv.Itoa(i*7919%n+1)) + " ")
		}
		return all.String()
	})
	for line := range strings.SplitSeq(text, ";") {
		if strings.TrimSpace(line) != "" {
			lines = append(lines, line)
		}
	}
	return lines
}

// workloadNanos returns the CPU time of the measured commands divided by n.
func workloadNanos(b *testing.B, setup, measured string, n int) float64 {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	cpu := func() int64 {
		var ts unix.Timespec
		require.NoError(b, unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &ts))
		return ts.Nano()
	}
	bench := dataBench(b)
	side := bench.Client(0).Side()
	run := func(workload string, tickMillis int64) int64 {
		var calls [][][]byte
		for _, line := range expandWorkload(workload, n) {
			calls = append(calls, bytes.Fields([]byte(line)))
		}
		start := cpu()
		for _, argv := range calls {
			cmd, _ := bench.Table.Find(argv)
			bench.Now += tickMillis
			side.Run(cmd, argv, bench.Now)
		}
		return cpu() - start
	}
	run(setup, 0)
	return float64(run(measured, 1)) / float64(n)
}
