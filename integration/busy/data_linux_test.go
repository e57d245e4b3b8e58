//go:build memory

package busy_test

import (
	"hash/crc32"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

// dataset is the model of the keys. Values are substrings of a random text, which does not compress.
type dataset struct {
	text string   // immutable
	tags []string // immutable; they keep the keys in the data slots
	keys []key    // by number
}

// key is a string, or a hash whose field 0 is the value.
type key struct {
	from, size int // the value's place in the text
	hash       bool
	deleted    bool
	expireAt   int64 // Unix ms; 0 is never
}

const (
	textBytes          = 4 * mb
	smallest, largest  = 64, 32 << 10
	hashFields         = 140 // enough for the hash table encoding
	hashFieldBytes     = 24
	approxKeyOverhead  = 64
	approxHashOverhead = hashFields * 64
)

// newDataset makes keys whose sizes are spread logarithmically. One in 64 is a hash.
func newDataset(r *rand.Rand, bytes int) *dataset {
	text := make([]byte, textBytes)
	for i := range text {
		text[i] = byte(r.Uint32())
	}
	d := &dataset{text: string(text)}
	for i := 0; len(d.tags) < 1024; i++ {
		if tag := "{" + strconv.Itoa(i) + "}"; slot.OfString(tag) <= lastDataSlot {
			d.tags = append(d.tags, tag)
		}
	}
	for bytes > 0 {
		bytes -= d.keys[d.add(r)].bytes()
	}
	return d
}

func (d *dataset) add(r *rand.Rand) int {
	size := int(smallest * math.Pow(largest/smallest, r.Float64()))
	d.keys = append(d.keys, key{from: r.IntN(textBytes - largest), size: size, hash: r.IntN(64) == 0})
	return len(d.keys) - 1
}

// bytes estimates the key's memory.
func (k key) bytes() int {
	if k.hash {
		return k.size + approxHashOverhead
	}
	return k.size + approxKeyOverhead
}

func (k key) expired() bool { return k.expireAt != 0 && k.expireAt <= time.Now().UnixMilli() }

func (d *dataset) clone() *dataset { return &dataset{d.text, d.tags, slices.Clone(d.keys)} }

func (d *dataset) name(i int) string { return d.tags[i%len(d.tags)] + strconv.Itoa(i) }

// store returns the request that writes the value of key i.
func (d *dataset) store(i int) []string {
	k := d.keys[i]
	if k.hash {
		return []string{"HSET", d.name(i), "0", d.text[k.from:][:k.size]}
	}
	return []string{"SET", d.name(i), d.text[k.from:][:k.size]}
}

// create is store for a key that does not exist.
func (d *dataset) create(i int) []string {
	argv := d.store(i)
	for f := 1; f < hashFields && d.keys[i].hash; f++ {
		argv = append(argv, strconv.Itoa(f), d.text[(i+f)%(textBytes-hashFieldBytes):][:hashFieldBytes])
	}
	return argv
}

// content is what is compared of a key. The sum does not depend on the order of a hash's fields.
type content struct {
	sum      uint64
	expireAt int64
}

func (c *content) add(field, val []byte) {
	c.sum += uint64(crc32.Update(crc32.ChecksumIEEE(field), crc32.IEEETable, val))
}

func (d *dataset) content(i int) content {
	c, words := content{expireAt: d.keys[i].expireAt}, d.create(i)[2:]
	if !d.keys[i].hash {
		words = []string{"", words[0]}
	}
	for pair := range slices.Chunk(words, 2) {
		c.add([]byte(pair[0]), []byte(pair[1]))
	}
	return c
}

// compareWithNode fails on a key that differs or should not exist, and returns the keys that n lacks.
func (d *dataset) compareWithNode(t *testing.T, n *node) (missing []int) {
	const step = 256
	conn := n.Dial()
	for from := 0; from < len(d.keys); from += step {
		keys := d.keys[from:min(from+step, len(d.keys))]
		var requests [][]string
		for j, k := range keys {
			read := "GET"
			if k.hash {
				read = "HGETALL"
			}
			requests = append(requests, []string{read, d.name(from + j)}, []string{"PEXPIRETIME", d.name(from + j)})
		}
		replies, err := conn.Pipeline(requests)
		require.NoError(t, err)
		for j, k := range keys {
			i, val, expiry := from+j, replies[2*j], replies[2*j+1]
			require.NoError(t, val.Err())
			switch absent := expiry.Int == -2; {
			case k.deleted || k.expired():
				require.True(t, absent, "the %s still has key %s", n.name, d.name(i))
			case absent:
				missing = append(missing, i)
			default:
				require.Equal(t, d.content(i), contentOfReply(val, expiry), "key %s on the %s", d.name(i), n.name)
			}
		}
	}
	return missing
}

func contentOfReply(val, expiry resp.Value) content {
	c := content{expireAt: max(expiry.Int, 0)}
	if val.Elems == nil {
		c.add(nil, val.Str)
	}
	for pair := range slices.Chunk(val.Elems, 2) {
		c.add(pair[0].Str, pair[1].Str)
	}
	return c
}

// compareWithFiles requires that the RDB files hold exactly the data. They may omit keys that had expired by cutBy, a time after
// the snapshot was taken.
func (d *dataset) compareWithFiles(t *testing.T, cutBy time.Time, paths ...string) {
	found := make([]bool, len(d.keys))
	for _, path := range paths {
		eachKey(t, path, func(name string, got content) {
			if strings.HasPrefix(name, unrelatedKey) {
				return
			}
			_, number, _ := strings.Cut(name, "}")
			i, err := strconv.Atoi(number)
			require.True(t, err == nil && i < len(found) && !found[i], "unexpected key %s in %s", name, path)
			require.Equal(t, d.content(i), got, "key %s in %s", name, path)
			found[i] = true
		})
	}
	for i, k := range d.keys {
		require.True(t, found[i] || k.expireAt != 0 && k.expireAt <= cutBy.UnixMilli(), "the snapshot lacks key %s", d.name(i))
	}
}

func eachKey(t *testing.T, path string, visit func(name string, c content)) {
	f, err := os.Open(path)
	require.NoError(t, err)
	defer f.Close()
	r := rdb.NewReader(f, rdb.ReaderOptions{Databases: 1})
	for rec := new(rdb.Record); rec.Kind != rdb.KindEnd; {
		require.NoError(t, r.Next(rec))
		if rec.Kind != rdb.KindKey {
			continue
		}
		c, v := content{expireAt: rec.ExpireAt}, rec.Value
		if v.Type == value.Hash {
			h := value.HashOf(v.Encoding, v.Payload, v.Object, 0)
			h.Each(func(field, val []byte) bool {
				c.add(field, val)
				return true
			})
		} else {
			c.add(nil, v.Payload)
		}
		visit(string(rec.Key), c)
	}
}
