package replay

import (
	"errors"
	"io"
	"math"
	"strings"

	"github.com/sextantdb/sextant/resp"
)

// Command is one command of a replication stream.
type Command struct {
	Argv []string // not empty; the name is in upper case
	End  int64    // the replication offset after it
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// Read parses a stream that starts at offset, until it fails. Before each read from src it passes the complete commands to emit.
func Read(src io.Reader, offset int64, emit func([]Command) error) error {
	var batch []Command
	r := resp.NewReader(readerFunc(func(p []byte) (int, error) {
		if len(batch) > 0 {
			if err := emit(batch); err != nil {
				return 0, err
			}
			batch = nil
		}
		return src.Read(p)
	}), resp.ReadLimits{MaxBulk: math.MaxInt32})
	for {
		v, err := r.ReadValue()
		if err != nil {
			return err
		}
		if v.Kind != resp.KindArray || len(v.Elems) == 0 {
			return errors.New("the replication stream holds something other than a command")
		}
		argv := v.Texts()
		offset += headerBytes(len(argv))
		for _, arg := range argv {
			offset += headerBytes(len(arg)) + int64(len(arg)+len("\r\n"))
		}
		argv[0] = strings.ToUpper(argv[0])
		batch = append(batch, Command{Argv: argv, End: offset})
	}
}

func headerBytes(n int) int64 {
	size := int64(len("$0\r\n"))
	for ; n >= 10; n /= 10 {
		size++
	}
	return size
}
