package repl

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/journal"
)

func TestRejectedFileRestoresThePreviousOne(t *testing.T) {
	const duplicateKey = "REDIS0010\xfe\x00\x00\x01k\x01v\x00\x01k\x01v\xff\x00\x00\x00\x00\x00\x00\x00\x00"
	for _, want := range []string{"previous", "saved during the load"} {
		n := freshNode(t, func(o *Options) { o.RDBPath, o.DisklessLoad = filepath.Join(o.TempDir, "dump.rdb"), LoadFile })
		path := n.e.Options().RDBPath
		require.NoError(t, os.WriteFile(path, []byte("previous"), 0o600))
		n.e.deps.Target = StoreTarget{Store: newStore(t, false), Now: wallMs, Loading: func(_ LoadHow, on bool) {
			if on && want != "previous" {
				require.NoError(t, os.Remove(path))
				require.NoError(t, os.WriteFile(path, []byte(want), 0o600))
			}
		}}
		n.start()
		wire := strings.NewReader(fmt.Sprintf("$%d\r\n%s", len(duplicateKey), duplicateKey))
		_, err := newLink(n.e.asReplica, "", 0).fullSync(bufio.NewReader(wire), journal.NoID, 0)
		require.ErrorContains(t, err, "duplicated key")
		got, err := os.ReadFile(path)
		require.NoError(t, err)
		require.Equal(t, want, string(got))
		files, err := os.ReadDir(filepath.Dir(path))
		require.NoError(t, err)
		require.Len(t, files, 1)
	}
}

func TestLinkStoppedDuringDiscardKeepsTheData(t *testing.T) {
	s := newStore(t, false)
	put(s, 0, "old", "data", store.NoExpire)
	n := freshNode(t)
	defer n.l.Close()
	defer n.e.Close()
	useStore(n, s)
	l := newLink(n.e.asReplica, "", 0)
	n.e.deps.Strict = &Strict{Discard: func() error { l.stop(); return nil }}
	require.ErrorIs(t, l.load(incoming{src: strings.NewReader(""), received: true}, LoadInPlace), context.Canceled)
	require.Len(t, storeDump(s, 1), 1)
}
