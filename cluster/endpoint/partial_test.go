package endpoint

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPartialReplyKeepsEveryByte(t *testing.T) {
	random, source := rand.New(rand.NewPCG(1, 1)), make([]byte, 3<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(source)
	for i := range 30 {
		want, inPieces := source[:1+random.IntN(len(source))], i%2 == 0
		want[0] = "*$>"[i%3]
		var p partialReply
		for rest := want; len(rest) > 0; {
			n := min(1+random.IntN(64<<10), len(rest))
			p.add(rest[:n], int64(random.IntN(len(rest)-n+1)>>random.IntN(20)))
			rest = rest[n:]
		}
		require.GreaterOrEqual(t, p.bytes, int64(len(want)))
		res := p.take(inPieces)
		require.True(t, bytes.Equal(want, bytes.Join(append([][]byte{res.reply}, res.rest...), nil)))
		require.True(t, len(res.rest) == 0 || inPieces && want[0] != '>' && len(res.reply) >= bulkBytes)
		require.Zero(t, p)
	}
}
