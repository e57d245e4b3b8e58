package archive

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The ticks of these tests are in the past, so that the date of a base can be old by the machine's clock.
const second, epoch = Tick(10), Tick(16_000_000_000)

// newSkewedLog plays a script that begins at epoch. A number is that many seconds of writes, b a base and g a gap. p+N and p-N set
// the error of the primary's clock to N seconds, and a+N and a-N that of the archiver's. Each write has its true second as its value.
func newSkewedLog(t *testing.T, script string) *testLog {
	l := &testLog{Log: Log{Location{Path: t.TempDir()}}, t: t, head: Header{Archive: "id", Cluster: "a"}}
	now, offsets, names := epoch, map[byte]Tick{}, time.Duration(0)
	for step := range strings.FieldsSeq(script) {
		tick := now + offsets['p']
		var n Tick
		_, _ = fmt.Sscan(strings.TrimLeft(step, "pa"), &n) // b and g have no number
		switch step[0] {
		case 'p', 'a':
			offsets[step[0]] = n * second
		case 'g':
			l.add(Start, tick-l.head.Tick, nil)
		case 'b':
			names += time.Millisecond
			w, err := Create(t.Context(), l.NewBase((now + offsets['a']).End().Add(names)))
			require.NoError(t, err)
			w.Log = l.head.Anchor(tick)
			_, err = w.Commit(t.Context())
			require.NoError(t, err)
		default:
			for range n / 10 {
				now += 10 * second
				body := l.NewBody()
				require.NoError(t, body.Add(&Record{Tick: now + offsets['p'], Argv: []string{"SET", "now", fmt.Sprint(int64((now - epoch) / second))}}))
				l.add(Writes, now+offsets['p']-l.head.Tick, body)
			}
		}
	}
	return l
}

// restore returns the true second of the last write that a restore to a second replays, or its error.
func (l *testLog) restore(at Tick) (result string, warnings []string) {
	p, err := l.Locate(l.t.Context(), epoch+at*second, anyBase, func(_, _ Tick) {})
	if err != nil {
		return err.Error(), nil
	}
	require.NoError(l.t, p.Each(l.t.Context(), func(r *Record) error {
		result = r.Argv[2]
		return nil
	}))
	return result, p.Warnings
}

func TestARestoreIsNotMisledByAClock(t *testing.T) {
	const in1970, sameHost = "g b 40 p-1599999000 g b 10 p+0 20", "g b 40 p-1599999000 a-1599999000 g b 10 p+0 a+0 20"
	for _, c := range []struct {
		name, script string
		at           Tick
		want         string
		warns        bool
	}{
		{"right clocks", "g b 40 g b 40", 20, "^20$", false},
		{"before 1970", in1970, 20, "^20$", true},
		{"after 1970", in1970, 70, "^70$", true},
		{"before the archive", in1970, -100, "clock was behind", false},
		{"archiver in 1970 too", sameHost, 20, "^20$", true},
		{"before the archive, by both clocks", sameHost, -100, "clock was behind", false},
		{"behind for long", "g b 40 p-60 g b 100", 20, "^20$", true},
		{"before the archive, behind for long", "g b 40 p-200 g b 200", -100, "clock was behind", false},
		{"still behind", "g b 40 p-600 g b 10", 20, "^20$", false},
		{"jump ahead", "g b 20 p+9000 10 p+0 g b 40", 50, "^50$", false},
		{"during a jump ahead", "g b 20 p+9000 10 p+0 g b 40", 25, "^20$", true},
		{"beyond the end, after a jump ahead", "g b 20 p+9000 10 p+0 g b 40", 100, "the log ends at", false},
		{"before the first base after a jump ahead", "g b 20 p+9000 10 p+0 g 20 b 20", 40, "the next restorable time", false},
		{"while the clock was behind", "g b 40 p-3600 g b 30 p+0 20", 50, "clock was behind", false},
		{"archiver ahead and stopped", "a+120 g b 10 p+40 10", 30, "^10$", true},
		{"promotion from a fast cluster", "p+100 g b 60 p+0 g b 100", 130, "^130$", true},
		{"only by the fast clock", "p+100 g b 60 p+0 g b 10", 130, "^30$", true},
		{"both clocks set back", "g b 80 p-80 a-80 g b 80", 40, "occurs both", false},
		{"archiver ahead", "a+9000 g b 40", 20, "^20$", true},
	} {
		got, warnings := newSkewedLog(t, c.script).restore(c.at)
		assert.Regexp(t, c.want, got, c.name)
		assert.Equal(t, c.warns, len(warnings) > 0, "%s: %q", c.name, warnings)
	}
}

func TestTimesThatACorrectionSkipsAreNotListed(t *testing.T) {
	timeline, err := newSkewedLog(t, "g b 40 p-9000 g b 10 p+0 20").Verify(t.Context(), anyBase, func(_, _ int64) {})
	require.NoError(t, err)
	window := func(from, to Tick) Window { return Window{(epoch + from*second).End(), (epoch + to*second).End()} }
	require.Equal(t, []Window{window(0, 40), window(-8960, -8950), window(60, 70)}, timeline.Restorable)
}

func TestRetentionIsNotMisledByAClock(t *testing.T) {
	for _, c := range []struct {
		name, script string
		horizon      Tick
		bases        int
	}{
		{"archiver ahead", "g b 20 a+9000 b 20 a+0 b 20 b 20", 40, 2},
		{"primary ahead", "g b 20 p+9000 10 b 10 p+0 g b 20 b 20", 40, 2},
		{"primary behind", "g b 40 p-9000 g b 10 p+0 20", 20, 2},
		{"both behind", "g b 40 p-9000 a-9000 g b 10 p+0 a+0 20", 20, 2},
		{"behind twice", "g b 40 p-900 g b 10 p-9000 g b 10 p+0 20", 20, 3},
		{"behind long ago", "g b 40 p-9000 a-9000 g b 10 p+0 a+0 40", 70, 1},
	} {
		l := newSkewedLog(t, c.script)
		l.prune(epoch + c.horizon*second)
		bases, err := l.Bases(t.Context())
		require.NoError(t, err)
		assert.Len(t, bases, c.bases, c.name)
		got, _ := l.restore(c.horizon + 10)
		assert.Equal(t, fmt.Sprint(int64(c.horizon+10)), got, c.name)
		got, _ = l.restore(-100)
		assert.Regexp(t, "clock was behind|no complete base", got, c.name)
	}
}

func TestAnIncompleteBaseIsDeletedOnlyAfterItWasWatched(t *testing.T) {
	old, future := time.Unix(100, 0), time.Now().AddDate(1, 0, 0)
	for _, c := range []struct {
		began   time.Time
		watched time.Duration
		bases   int
	}{{old, time.Minute, 2}, {old, WritingGrace, 1}, {future, WritingGrace, 2}, {future, 2 * abandonedAfter, 1}} {
		l := newSkewedLog(t, "g b 20 b 20")
		_, err := Create(t.Context(), l.NewBase(c.began))
		require.NoError(t, err)
		bases, err := l.Bases(t.Context())
		require.NoError(t, err)
		bases[2].IncompleteFor = c.watched
		require.NoError(t, l.Prune(t.Context(), bases, l.head.Tick, l.head.Seq))
		bases, err = l.Bases(t.Context())
		require.NoError(t, err)
		assert.Len(t, bases, c.bases, c)
	}
}
