package transfer

import (
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/value"
)

// words builds a command from copies of its arguments.
type words struct {
	argv [][]byte
	buf  []byte
}

func (w *words) begin(name string) {
	w.argv, w.buf = w.argv[:0], w.buf[:0]
	w.add([]byte(name))
}

// add appends an argument. Earlier arguments stay valid if buf is reallocated.
func (w *words) add(arg []byte) {
	from := len(w.buf)
	w.buf = append(w.buf, arg...)
	w.argv = append(w.argv, w.buf[from:])
}

// record is a key with its value.
type record struct {
	key []byte
	value.Value
	expireAt int64
	blessed  bool
}

// encode passes the commands that create the key to e.Emit.
func (r *record) encode(e *value.CommandEncoder) error {
	e.Dumper = rdb.Dumper{}
	if err := e.Encode(r.key, &r.Value, r.expireAt); err != nil || !r.blessed {
		return err
	}
	return e.Bless()
}
