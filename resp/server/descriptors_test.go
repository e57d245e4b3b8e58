package server

import (
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
)

// exhaustFiles lowers the descriptor limit and opens files until only the highest free descriptors remain. It returns a
// function that closes the files.
func exhaustFiles(t *testing.T, free int) (release func()) {
	var limit syscall.Rlimit
	require.NoError(t, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit))
	require.NoError(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: 256, Max: limit.Max}))
	var files []*os.File
	closeFrom := func(n int) {
		for _, f := range files[n:] {
			require.NoError(t, f.Close())
		}
		files = files[:n]
	}
	t.Cleanup(func() {
		closeFrom(0)
		require.NoError(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit))
	})
	for f, err := os.Open(os.DevNull); err == nil; f, err = os.Open(os.DevNull) {
		files = append(files, f)
	}
	closeFrom(len(files) - free)
	return func() { closeFrom(0) }
}

func TestClientsLeaveSpareFiles(t *testing.T) {
	s := serve(t, newToy(), func(o *Options) { o.SpareFiles = func() int { return 20 } })
	release := exhaustFiles(t, 20)
	dial(t, s).expect("-" + string(resp.ErrMaxClients) + "\r\n")
	release()
	c := dial(t, s)
	c.send("PING\r\n")
	c.expect("+PONG\r\n")
}

func TestAcceptRestsWithoutDescriptors(t *testing.T) {
	h := newToy()
	s := serve(t, h, func(o *Options) { o.Loops = 1 })
	eventually(t, "the loop runs", func() bool { return h.ticks.Load() > 0 })
	release := exhaustFiles(t, 1)
	c := dial(t, s)
	ticks := h.ticks.Load()
	eventually(t, "accept fails", func() bool { return s.Stats.AcceptFails.Load() > 0 && h.ticks.Load() > ticks+2 })
	require.Less(t, s.Stats.AcceptFails.Load(), 10*h.ticks.Load())
	release()
	c.send("PING\r\n")
	c.expect("+PONG\r\n")
}
