package session

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
)

func TestOnlyALastingRejectionIsFinal(t *testing.T) {
	for err, final := range map[error]bool{
		resp.Error("MOVED 1 a:1"): false, resp.Error("ASK 1 a:1"): false, resp.ErrTryAgain: false, resp.ErrLoading: false,
		resp.ErrClusterDown: false, resp.ErrOOM: false, resp.ErrMaxClients: false, resp.Error("WRONGPASS no"): false, io.EOF: false,
		&fs.PathError{Err: io.EOF}: false, &fs.PathError{Err: fs.ErrPermission}: true,
		resp.ErrSyntax: true, resp.ErrWrongType: true, resp.Error("NOPERM no"): true,
	} {
		synctest.Test(t, func(t *testing.T) {
			var r Rejections
			wrapped := fmt.Errorf("node: %w", err)
			require.False(t, r.Final(wrapped), err)
			time.Sleep(time.Hour)
			r.Progress()
			require.False(t, r.Final(wrapped), err)
			time.Sleep(time.Minute)
			require.Equal(t, final && !errors.Is(err, fs.ErrPermission), r.Final(wrapped), err)
			time.Sleep(deniedFor)
			require.Equal(t, final, r.Final(wrapped), err)
			require.False(t, errors.Is(err, fs.ErrPermission) && r.Final(resp.ErrSyntax), "another kind begins a series")
			require.False(t, r.Final(nil) || r.Final(wrapped), err)
		})
	}
}
