package persist

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/disk/disktest"
)

// A refusal must not look like damage or truncation, after which a node replaces or cuts its files.
func TestLoadWithoutMemoryLeavesTheFilesIntact(t *testing.T) {
	const valueBytes, commands = 600 << 10, 3
	noise, errFull := make([]byte, valueBytes), errors.New("no memory")
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	w := newWorld(t, disktest.New())
	w.put("plain", string(noise))
	w.put("lzf", strings.Repeat("v", valueBytes))
	require.NoError(t, w.open())
	for i := range commands {
		w.set(fmt.Sprint(i), string(noise))
	}
	require.NoError(t, w.aof.Close())

	for allowed := 0; ; allowed++ {
		again, calls, large := newWorld(t, w.disk), 0, 0
		again.loader.o.GuardLoad = func() func(int64) error {
			return func(bytes int64) error {
				calls++
				if calls > allowed {
					return errFull
				}
				if bytes >= valueBytes {
					large++
				}
				return nil
			}
		}
		err := again.load()
		if err == nil {
			require.EqualValues(t, 2+commands, again.store.DBSize(0))
			require.GreaterOrEqual(t, large, 2+commands, "each value is announced")
			return
		}
		require.ErrorIs(t, err, errFull)
		require.NotErrorIs(t, err, ErrDamaged)
		require.Zero(t, again.store.DBSize(0))
	}
}
