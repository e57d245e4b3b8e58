package wire

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func socketPair(t *testing.T) (*Socket, net.Conn) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer ln.Close()
	dialed, err := net.Dial("tcp", ln.Addr().String())
	require.NoError(t, err)
	peer, err := ln.Accept()
	require.NoError(t, err)
	_, s := Own(dialed)
	require.NotNil(t, s)
	t.Cleanup(func() {
		_ = s.Close()
		_ = peer.Close()
	})
	return s, peer
}

func TestSocketReads(t *testing.T) {
	for _, keeps := range []bool{false, true} {
		t.Run(fmt.Sprint("keeps its thread: ", keeps), func(t *testing.T) {
			s, peer := socketPair(t)
			s.MayKeepThread(keeps)
			require.NoError(t, s.SetReadDeadline(time.Now().Add(time.Millisecond)))
			_, err := s.Read(make([]byte, 1))
			require.ErrorIs(t, err, os.ErrDeadlineExceeded)

			require.NoError(t, s.SetReadDeadline(time.Time{}))
			sent := bytes.Repeat([]byte("0123456789"), 1<<20)
			go func() {
				_, _ = peer.Write(sent)
				_ = peer.Close()
			}()
			got, err := io.ReadAll(s)
			require.NoError(t, err)
			require.True(t, bytes.Equal(sent, got))

			s, _ = socketPair(t)
			s.MayKeepThread(keeps)
			time.AfterFunc(time.Millisecond, func() { _ = s.Close() })
			_, err = s.Read(make([]byte, 1))
			require.ErrorIs(t, err, net.ErrClosed)
		})
	}
}

func TestSocketWriteWaitsForItsPeer(t *testing.T) {
	s, peer := socketPair(t)
	sent := bytes.Repeat([]byte("0123456789"), 4<<20)
	require.NoError(t, s.SetWriteDeadline(time.Now().Add(10*time.Millisecond)))
	n, err := s.Write(sent)
	require.ErrorIs(t, err, os.ErrDeadlineExceeded)

	require.NoError(t, s.SetWriteDeadline(time.Time{}))
	go func() {
		_, _ = s.Write(sent[n:])
		_ = s.Close()
	}()
	got, err := io.ReadAll(peer)
	require.NoError(t, err)
	require.True(t, bytes.Equal(sent, got))
}

func TestMutedSocketSleepsThroughInput(t *testing.T) {
	s, peer := socketPair(t)
	s.Mute(true)
	_, err := peer.Write([]byte("x"))
	require.NoError(t, err)
	woke := make(chan error, 1)
	go func() { woke <- s.AwaitInput() }()
	require.Never(t, func() bool { return len(woke) > 0 }, 20*time.Millisecond, time.Millisecond)
	s.Mute(false)
	require.NoError(t, <-woke)
}
