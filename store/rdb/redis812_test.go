package rdb

import (
	"encoding/binary"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/value"
)

// timedSet has n members, of which every other expires.
func timedSet(n int) *Value {
	e := value.EditSet(0, nil, nil, nil, value.UsualLimits())
	for i := range n {
		e.Put([]byte("m"+strconv.Itoa(i)), int64((i+1)%2*(1_700_000_000_000+i)))
	}
	v := &Value{Type: value.Set}
	_ = v.compactOr(e.Result())
	return v
}

func memberTimes(v *Value) map[string]int64 {
	times := map[string]int64{}
	value.SetOf(v.Encoding, v.Payload, v.Object).EachTimed(func(m []byte, at int64) bool {
		times[string(m)] = at
		return true
	})
	return times
}

func TestSetsWithExpiringMembersKeepTheirTimes(t *testing.T) {
	for n, rdbType := range map[int]byte{3: typeSetListpackEx, 1000: typeSetTimed} {
		for _, limits := range []value.Limits{{}, {SetEntries: 2}} {
			payload := AppendPayload(nil, timedSet(n), WriterOptions{})
			require.Equal(t, rdbType, payload[0])
			require.Equal(t, VersionRedis812, payloadVersion(payload).number)
			got, err := ParsePayload(payload, ReaderOptions{Limits: limits})
			require.NoError(t, err)
			require.Equal(t, memberTimes(timedSet(n)), memberTimes(&got))
		}
	}
}

func TestSetWhoseTimesWereRemovedKeepsTheOldVersion(t *testing.T) {
	for _, n := range []int{3, 1000} {
		v := timedSet(n)
		e := value.EditSet(v.Encoding, v.Payload, v.Object, nil, value.UsualLimits())
		for m := range memberTimes(v) {
			e.Put([]byte(m), 0)
		}
		if v.Object == nil {
			_ = v.compactOr(e.Result())
		}
		payload := AppendPayload(nil, v, WriterOptions{})
		require.EqualValues(t, TypeSet, payload[0])
		require.Equal(t, Version, payloadVersion(payload).number)
	}
}

// bitmapBody is a compressed bitmap of size bytes.
func bitmapBody(size uint64, positions ...uint32) string {
	b := roaring.BitmapOf(positions...)
	b.RunOptimize()
	low, _ := b.ToBytes()
	var e Encoder
	e.Len(size)
	e.String(append(append(binary.LittleEndian.AppendUint64(nil, 1), 0, 0, 0, 0), low...))
	return string(e.buf)
}

func TestCompressedBitmapLoadsAsString(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	for _, size := range []int{0, 1, 8, 9, 8191, 30001} {
		for _, percent := range []int{0, 1, 50, 100} { // for each kind of container
			want, positions := make([]byte, size), []uint32(nil)
			for i := range 8 * size {
				if rnd.IntN(100) < percent {
					want[i/8] |= 0x80 >> (i % 8)
					positions = append(positions, uint32(i))
				}
			}
			v, err := ParsePayload(footed(typeBitmap, bitmapBody(uint64(size), positions...)), ReaderOptions{})
			require.NoError(t, err)
			require.Equal(t, value.String, v.Type)
			require.Equal(t, want, v.Payload)
		}
	}
}

func TestCompressedBitmapMustFit(t *testing.T) {
	_, _, err := readAll(strings.NewReader("REDIS0017\x21\x04huge"+bitmapBody(maxBitmapBytes+1, 7)+"\xff"+noChecksum), ReaderOptions{})
	require.ErrorAs(t, err, new(*UnsupportedError))
	require.ErrorContains(t, err, `roaring-bitmap of 536870913 bytes`)
	require.ErrorContains(t, err, `"huge"`)

	_, err = ParsePayload(footed(typeBitmap, bitmapBody(2, 16)), ReaderOptions{})
	require.ErrorContains(t, err, "invalid roaring-bitmap")
}

func FuzzCompressedBitmap(f *testing.F) {
	f.Add([]byte(bitmapBody(20, 1, 17, 100)[2:]), uint16(20))
	f.Add([]byte(bitmapBody(20, 1, 2, 3, 4, 5, 6)[2:]), uint16(20))
	f.Fuzz(func(t *testing.T, portable []byte, size uint16) {
		if text, ok := expandBitmap(portable, uint64(size)); ok {
			require.Len(t, text, int(size))
		}
	})
}

func TestAdditionsOfKeyDBAndDragonflyAreRefusedByName(t *testing.T) {
	for body, want := range map[string][]string{
		"\x02\x04tags\x01\x01a\xfa\x13keydb-subexpire-key\x01a\xfa\x14keydb-subexpire-when\x0d1900000000000": {"KeyDB's expiring members", `"tags"`},
		"\x20\x04tags\x01\x01a\x0590000":      {"Dragonfly's set with expiring members", `"tags"`},
		"\x1f\x04tags\x01\x01a\x01b\x0590000": {"Dragonfly's hash with expiring fields", `"tags"`},
		"\xdc\x01\x00\x00\x00\x00\x01k\x01v":  {"Dragonfly's type or opcode 220"},
	} {
		_, _, err := readAll(strings.NewReader("REDIS0009"+body+"\xff"+noChecksum), ReaderOptions{})
		require.ErrorAs(t, err, new(*UnsupportedError))
		for _, text := range want {
			require.ErrorContains(t, err, text)
		}
	}
}
