package server

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

// The loop is held while the test queues pushes and functions, so that it finds them all pending at once.
func TestPushesAndPostedOutputKeepTheirOrder(t *testing.T) {
	s := serve(t, newToy(), nil)
	c := dial(t, s)
	c.send("SET k v\r\n")
	c.expect("+OK\r\n")
	conn := s.Conns()[0]
	for seed := range uint64(50) {
		held, release := make(chan struct{}), make(chan struct{})
		conn.Post(func() {
			close(held)
			<-release
		})
		<-held
		r := rand.New(rand.NewPCG(seed, 0))
		var want []byte
		for step := range 12 {
			text := fmt.Appendf(nil, "+%d\r\n", step)
			switch r.IntN(4) {
			case 0:
				conn.Do(func() { conn.Out.Raw(text) })
			case 1:
				conn.Reply(func() { conn.Out.Raw(text) })
			case 2:
				conn.Push(text)
			default:
				text = bytes.Repeat(text, chunkBytes/4) // a long message is shared, not copied
				conn.PushMessage(nil, twoForms{text, text})
			}
			want = append(want, text...)
		}
		close(release)
		got := make([]byte, len(want))
		_, err := io.ReadFull(c.r, got)
		require.NoError(t, err)
		require.True(t, bytes.Equal(want, got), "seed %d", seed)
		require.Zero(t, conn.pushedBytes())
		require.Zero(t, conn.copiedPushBytes())
	}
}
