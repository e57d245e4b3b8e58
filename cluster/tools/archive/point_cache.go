package archive

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"iter"
)

// maxCacheBytes bounds the temporary file of a Point.
const maxCacheBytes = 1 << 30

// objectCache keeps the objects that a Point has verified, so that the replay need not download them again. It holds a prefix of
// them as they are stored, and stops at maxCacheBytes. It gives up its space if the disk is full. One goroutine owns it.
type objectCache struct {
	stored  spool // for each object, a line with its cachedHeader, and its body
	objects int
	full    bool
}

type cachedHeader struct {
	Header
	Hash string
}

func (c *objectCache) add(o *Object) {
	line, err := json.Marshal(cachedHeader{o.Header, o.Hash})
	c.full = c.full || err != nil || c.stored.size+int64(len(line))+o.Bytes >= maxCacheBytes
	if c.full {
		return
	}
	if _, err = c.stored.Write(append(line, '\n')); err == nil {
		_, err = io.Copy(&c.stored, o.body.reader())
	}
	c.objects++
	if err != nil {
		c.close()
	}
}

func (c *objectCache) close() {
	c.stored.close()
	*c = objectCache{full: true}
}

// After is Log.After, but takes the objects from the cache while they continue prev. p may be nil.
func (p *Point) After(ctx context.Context, l Log, prev Header, last int64) iter.Seq2[*Object, error] {
	return func(yield func(*Object, error) bool) {
		if p != nil && p.cache.objects > 0 {
			in := bufio.NewReaderSize(p.cache.stored.reader(), recordBuffer)
			for i, more := 0, true; i < p.cache.objects && prev.Seq < last && ctx.Err() == nil; i++ {
				o, err := readCached(in, l.Codec)
				if err == nil && o.Seq > prev.Seq {
					if err = o.follows(&prev); err == nil {
						prev, more = o.Header, yield(o, nil)
					}
				}
				o.body.close()
				if !more {
					return
				} else if err != nil {
					break // the log decides
				}
			}
		}
		l.After(ctx, prev, last)(yield)
	}
}

func readCached(in *bufio.Reader, codec Codec) (*Object, error) {
	var h cachedHeader
	line, err := in.ReadBytes('\n')
	if err == nil {
		err = json.Unmarshal(line, &h)
	}
	o := &Object{Header: h.Header, codec: codec}
	o.Hash = h.Hash
	if err == nil {
		err = o.readBody(io.LimitReader(in, o.Bytes))
	}
	return o, err
}

// Close frees the cache. The point stays usable, and may be nil.
func (p *Point) Close() {
	if p != nil {
		p.cache.close()
	}
}
