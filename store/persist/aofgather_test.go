package persist

import (
	"math/rand/v2"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/disk/disktest"
	"github.com/sextantdb/sextant/store/journal"
)

// Writes span many journal blocks, with detours between them, and some stop at an arbitrary byte.
func TestWritesOfManyBlocksLoadWhole(t *testing.T) {
	for seed := range uint64(4) {
		r := rand.New(rand.NewPCG(seed, 0))
		w := checkedWorld(t, disktest.New())
		if seed%2 == 0 {
			w.disk.Fail("truncate", syscall.EIO)
		}
		for i := range 40 {
			key, value := "k"+strconv.Itoa(i), strings.Repeat(strconv.Itoa(i), r.IntN(1<<(10+r.IntN(9))))
			e := journal.Effects{Withhold: []journal.Targets{0, 0, journal.ToAOF, journal.ToReplicas}[r.IntN(4)]}
			if e.Withhold != journal.ToAOF {
				w.put(key, value)
			}
			e.AppendEncoded(0, []byte(recordOf("SET", key, value)))
			w.journal.Append(&e)
			if r.IntN(3) == 0 {
				w.disk.SetSpace(r.IntN(100_000))
				_ = w.aof.Flush(false) // the disk may be full
				w.disk.SetSpace(-1)
			}
		}
		require.NoError(t, w.aof.Flush(false))
		require.Equal(t, w.state(), checkedWorld(t, w.disk.Kill()).state())
	}
}
