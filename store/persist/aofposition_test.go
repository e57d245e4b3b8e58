package persist

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/aof"
	"github.com/sextantdb/sextant/store/disk/disktest"
	"github.com/sextantdb/sextant/store/journal"
)

// Wherever the file is cut, the position covers the last complete write and no later one.
func TestAOFPositionAtEveryCut(t *testing.T) {
	for seed := range uint64(6) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		w := newWorld(t, disktest.New(), func(st *AOFSettings) { st.Positions, st.Fsync = true, FsyncNo })
		j, replica := w.journal, seed%2 == 1
		j.Reset(journal.History{ID: "first"}, 1000, replica)
		require.NoError(t, w.open())
		var want []aof.Position // after each write
		for i := range 25 {
			set := recordOf("SET", "n", strconv.Itoa(i))
			var e journal.Effects
			switch rnd.IntN(6) {
			case 4:
				j.AppendMarker([]byte(recordOf("REPLCONF", "GETACK")), journal.Marker(fmt.Sprintf("m%02d", i)))
			case 0:
				j.ForkHistory(fmt.Sprint("id", i), replica)
			case 1:
				ping := []byte(recordOf("PING"))
				if !j.AppendControl(ping) {
					j.AppendRaw(ping, []journal.Span{{To: len(ping)}}, 0)
				}
			case 2, 3:
				e.Withhold = journal.Targets(rnd.IntN(3))
				e.AppendEncoded(0, []byte(recordOf("SET", "other", "x")))
				e.Withhold = 0
			}
			if replica {
				j.Append(&e)
				j.AppendRaw([]byte(set), nil, 0)
			} else {
				e.AppendEncoded(0, []byte(set))
				j.Append(&e)
			}
			h, offset, marker := j.Position()
			want = append(want, aof.Position{ID: h.ID, Offset: offset, Marker: string(marker)})
			if rnd.IntN(3) == 0 {
				w.aof.WriteNow()
			}
		}
		require.NoError(t, w.aof.Flush(true))
		file := w.disk.Content("/d/aofdir/a.aof.1.incr.aof")
		writes := 0
		for cut := len(file) % 7; cut <= len(file); cut += 7 {
			var at aof.Position
			writes, at = replay(file[:cut])
			if writes > 0 {
				require.GreaterOrEqual(t, at.Marker, want[writes-1].Marker)
				// A transaction that only replicas receive ends with an EXEC that is not in the file.
				require.GreaterOrEqual(t, at.Offset, want[writes-1].Offset-int64(len(recordOf("EXEC"))))
			}
			if writes < len(want) {
				require.Less(t, at.Offset, want[writes].Offset)
				require.LessOrEqual(t, at.Marker, want[writes].Marker)
			} else {
				require.LessOrEqual(t, at.Offset, j.Offset())
				require.Equal(t, want[writes-1].ID, at.ID)
			}
		}
		require.Len(t, want, writes)
		_, at := replay(append(file, "#REPL:old:9\r\n"...))
		require.Equal(t, aof.Position{ID: "old", Offset: 9}, at, "appended by an earlier release")
	}
}

// replay counts the committed writes to key n.
func replay(file []byte) (writes int, at aof.Position) {
	r := aof.NewReader(bytes.NewReader(file), 0)
	for seen, multi := 0, false; ; {
		argv, err := r.Next()
		switch {
		case err != nil:
			return writes, r.Position()
		case len(argv) == 1:
			multi = string(argv[0]) == "MULTI"
		case string(argv[1]) == "n":
			seen++
		}
		if !multi {
			writes = seen
		}
	}
}
