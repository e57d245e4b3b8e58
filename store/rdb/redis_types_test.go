//go:build integration

package rdb

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/value"
)

// Every hash and set goes to the real server and back, and so does every one of its own.
func TestHashesAndSetsAgainstRedis(t *testing.T) {
	if testing.Short() {
		t.Skip()
	}
	ctx := context.Background()
	c := startRedis(t, t.TempDir())(0)
	r := rand.New(rand.NewPCG(9, 9))
	word := randomWords(r)
	for i := range 120 {
		n := 1 << r.IntN(11)
		v := Value{Type: value.Hash}
		if i%2 == 0 {
			h := value.NewHash(nil, value.UsualLimits())
			for range n {
				h.Set([]byte(word()), []byte(word()))
			}
			require.NoError(t, v.compactOr(h.Result()))
		} else {
			s := value.EditSet(0, nil, nil, nil, value.UsualLimits())
			for range n {
				m := word()
				if i%4 == 1 {
					m = strconv.Itoa(r.IntN(1 << 20))
				}
				s.Add([]byte(m))
			}
			v.Type = value.Set
			enc, payload, o := s.Result()
			require.NoError(t, v.compactOr(enc, payload, o))
		}
		require.NoError(t, c.Restore(ctx, "k", 0, string(AppendPayload(nil, &v, WriterOptions{Compress: i%3 == 0}))).Err())
		got := map[string]string{}
		if v.Type == value.Hash {
			got = c.HGetAll(ctx, "k").Val()
		} else {
			for _, m := range c.SMembers(ctx, "k").Val() {
				got[m] = ""
			}
		}
		require.Equal(t, contents(&v), got)
		if v.Encoding != value.Listpack || v.Type == value.Hash { // 7.0 keeps no sets as listpacks
			require.Equal(t, v.Encoding.String(), c.ObjectEncoding(ctx, "k").Val())
		}
		payload := c.Dump(ctx, "k").Val()
		back, err := ParsePayload([]byte(payload), ReaderOptions{})
		require.NoError(t, err)
		require.Equal(t, contents(&v), contents(&back))
		if v.Encoding == value.Listpack && v.Type == value.Hash {
			require.Equal(t, v.Payload, back.Payload, "byte for byte")
		}
		require.NoError(t, c.Del(ctx, "k").Err())
	}
	// What Redis itself has built command by command is what we build, byte for byte.
	h := value.NewHash(nil, value.UsualLimits())
	for range 400 {
		f, val := word(), word()
		if len(f) <= 64 && len(val) <= 64 {
			require.NoError(t, c.HSet(ctx, "h", f, val).Err())
			h.Set([]byte(f), []byte(val))
		}
	}
	v, err := ParsePayload([]byte(c.Dump(ctx, "h").Val()), ReaderOptions{})
	require.NoError(t, err)
	_, payload, _ := h.Result()
	require.True(t, bytes.Equal(payload, v.Payload))
	s := value.EditSet(0, nil, nil, nil, value.UsualLimits())
	for range 400 {
		n := int64(r.Uint64()) >> 40
		require.NoError(t, c.SAdd(ctx, "s", n).Err())
		s.Add(strconv.AppendInt(nil, n, 10))
		if r.IntN(3) == 0 {
			m := c.SRandMember(ctx, "s").Val()
			c.SRem(ctx, "s", m)
			s.Remove([]byte(m))
		}
	}
	v, err = ParsePayload([]byte(c.Dump(ctx, "s").Val()), ReaderOptions{})
	require.NoError(t, err)
	_, payload, _ = s.Result()
	require.True(t, bytes.Equal(payload, v.Payload))
}

// Every list and sorted set goes to the real server and back.
func TestListsAndSortedSetsAgainstRedis(t *testing.T) {
	if testing.Short() {
		t.Skip()
	}
	ctx := context.Background()
	c := startRedis(t, t.TempDir())(0)
	r := rand.New(rand.NewPCG(9, 9))
	word := randomWords(r)
	for i := range 120 {
		n := 1 << r.IntN(10)
		var v Value
		if i%2 == 0 {
			elements := make([]string, n)
			for k := range elements {
				elements[k] = word()
			}
			v = listValue(elements...)
		} else {
			scores := map[string]float64{}
			for range n {
				scores[word()] = []float64{float64(r.IntN(100)), r.NormFloat64(), math.Inf(1), math.Inf(-1), 1e300}[r.IntN(5)]
			}
			v = zsetValue(scores)
		}
		require.NoError(t, c.Restore(ctx, "k", 0, string(AppendPayload(nil, &v, WriterOptions{Compress: i%3 == 0}))).Err())
		var got []string
		if v.Type == value.List {
			got = c.LRange(ctx, "k", 0, -1).Val()
		} else {
			for _, z := range c.ZRangeWithScores(ctx, "k", 0, -1).Val() {
				got = append(got, z.Member.(string), strconv.FormatFloat(z.Score, 'g', -1, 64))
			}
			require.Equal(t, v.Encoding.String(), c.ObjectEncoding(ctx, "k").Val())
		}
		require.Equal(t, inOrder(&v), got)
		back, err := ParsePayload([]byte(c.Dump(ctx, "k").Val()), ReaderOptions{})
		require.NoError(t, err)
		require.Equal(t, inOrder(&v), inOrder(&back))
		require.Equal(t, v.Encoding.String(), back.Encoding.String())
		if v.Payload != nil {
			require.Equal(t, v.Payload, back.Payload, "byte for byte")
		}
		require.NoError(t, c.Del(ctx, "k").Err())
	}
	// What Redis itself has built command by command is what we build, byte for byte.
	scores := map[string]float64{}
	for range 100 {
		m, s := fmt.Sprint("m", r.IntN(1000)), float64(r.IntN(100000)-50000)
		scores[m] = s
		require.NoError(t, c.ZAdd(ctx, "z", redis.Z{Score: s, Member: m}).Err())
	}
	v, err := ParsePayload([]byte(c.Dump(ctx, "z").Val()), ReaderOptions{})
	require.NoError(t, err)
	ours := zsetValue(scores)
	require.Equal(t, ours.Payload, v.Payload)
}

// What Redis builds command by command is what we build, byte for byte; what it dumps we read and
// write again, byte for byte; what we write it reads.
func TestStreamsAgainstRedis(t *testing.T) {
	if testing.Short() {
		t.Skip()
	}
	ctx := context.Background()
	c := startRedis(t, t.TempDir(), "--rdbcompression", "no")(0)
	do := func(args ...any) any {
		v, err := c.Do(ctx, args...).Result()
		if err != redis.Nil {
			require.NoError(t, err, "%v", args)
		}
		return v
	}
	dump := func() string { return c.Dump(ctx, "k").Val() }
	r := rand.New(rand.NewPCG(5, 5))
	for round := range 12 {
		l := value.DefaultLimits()
		l.StreamEntries, l.StreamBytes = []int{100, 3, 0}[r.IntN(3)], []int{4096, 200, 1000}[r.IntN(3)]
		do("CONFIG", "SET", "stream-node-max-entries", l.StreamEntries, "stream-node-max-bytes", l.StreamBytes)
		do("DEL", "k")
		do("XGROUP", "CREATE", "k", "g", "0", "MKSTREAM")
		do("XGROUP", "DESTROY", "k", "g")
		s := value.NewStream()
		v := &Value{Type: value.Stream, Encoding: value.StreamEncoding, Object: s}
		var ids []value.StreamID
		for range 400 {
			switch k := r.IntN(20); {
			case k < 15 || len(ids) == 0:
				id := sid(s.Last.Ms+r.Uint64N(300), s.Last.Seq+1+r.Uint64N(2)*r.Uint64N(1000))
				var fields [][]byte
				for i := range 1 + r.IntN(3) {
					fields = append(fields, fmt.Append(nil, "f", i+r.IntN(10)/9), []byte([]string{"1", "-129", "8388608", "", "text", strings.Repeat("long", r.IntN(200))}[r.IntN(6)]))
				}
				args := []any{"XADD", "k", string(id.Append(nil))}
				for _, f := range fields {
					args = append(args, f)
				}
				do(args...)
				s.Append(id, fields, &l)
				ids = append(ids, id)
			case k < 19:
				id := ids[r.IntN(len(ids))]
				do("XDEL", "k", string(id.Append(nil)))
				s.Delete(id)
			default:
				n := r.IntN(2*s.Len() + 1)
				do("XTRIM", "k", "MAXLEN", "=", n)
				s.Trim(&value.StreamTrim{MaxLen: uint64(n)})
			}
		}
		require.Equal(t, dump(), string(AppendPayload(nil, v, WriterOptions{})), "round %d", round)

		// Groups: Redis' clock, so only there and back.
		do("XGROUP", "CREATE", "k", "g", "0")
		do("XGROUP", "CREATE", "k", "123", "$", "ENTRIESREAD", "77")
		for i := range 5 {
			do("XREADGROUP", "GROUP", "g", fmt.Sprint("consumer", r.IntN(3)), "COUNT", 1+i*20, "STREAMS", "k", ">")
		}
		do("XREADGROUP", "GROUP", "123", "1", "STREAMS", "k", "0")
		if id, ok := s.LastEntry(); ok {
			do("XACK", "k", "g", string(s.First.Append(nil)), string(id.Append(nil)))
			do("XDEL", "k", string(id.Append(nil)))
		}
		theirs := dump()
		back, err := ParsePayload([]byte(theirs), ReaderOptions{})
		require.NoError(t, err)
		back.Object.(*value.StreamLog).CheckMem()
		require.Equal(t, theirs, string(AppendPayload(nil, &back, WriterOptions{})))
		do("DEL", "k")
		require.NoError(t, c.Restore(ctx, "k", 0, string(AppendPayload(nil, &back, WriterOptions{Compress: true}))).Err())
		require.Equal(t, theirs, dump())
	}
}
