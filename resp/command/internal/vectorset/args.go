package vectorset

import (
	"encoding/binary"
	"math"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/value"
)

const (
	errVector resp.Error = "ERR invalid vector specification"
	errEffort resp.Error = "ERR invalid EF"

	maxEffort = 1_000_000
)

// wrongArity spells the name as Redis does in this family.
func wrongArity(c *command.Ctx) { c.Fail(resp.ErrWrongArgs(c.Cmd.Name)) }

func errDimension(got int, s value.Vectors) resp.Error {
	return resp.Errorf("ERR Vector dimension mismatch - got %d but set has %d", got, s.Dim)
}

func errInputDimension(got int, s value.Vectors) resp.Error {
	return resp.Errorf("ERR Input dimension mismatch for projection - got %d but projection expects %d", got, s.InputDim)
}

// lookup is the vector set under the command's key.
type lookup struct {
	value.Vectors
	entry store.Entry
	found bool
}

// open fails the command if its key has another type.
func open(c *command.Ctx) (s lookup, ok bool) {
	if c.Cmd.Flags&command.Write != 0 {
		s.entry, s.found = c.Write(c.Argv[1])
	} else {
		s.entry, s.found = c.Read(c.Argv[1])
	}
	if !s.found {
		return s, true
	}
	s.Vectors, ok = s.entry.Object().(value.Vectors)
	if !ok {
		c.Fail(resp.ErrWrongType)
	}
	return s, ok
}

// openElement looks up the element that follows the key. If the key or the element is missing, it replies by calling absent.
func openElement(c *command.Ctx, absent func(*resp.Writer)) (s lookup, id value.VectorID, ok bool) {
	s, ok = open(c)
	if !ok {
		return s, 0, false
	}
	ok = s.found
	if ok {
		id, ok = s.Find(c.Argv[2])
	}
	if !ok {
		absent(c.Out)
	}
	return s, id, ok
}

func replyFalse(out *resp.Writer) { out.Bool(false) }

// intIn parses an integer within bounds.
func intIn(arg []byte, low, high int) (int, bool) {
	n, ok := value.ParseInt(arg)
	return int(n), ok && n >= int64(low) && n <= int64(high)
}

// parseVector reads "FP32 blob" or "VALUES count value..." and returns the arguments that follow. v is nil if it is invalid.
func parseVector(args [][]byte) (v []float32, rest [][]byte) {
	switch {
	case len(args) < 2:
	case command.Is(args[0], "FP32"):
		blob := args[1]
		if len(blob) == 0 || len(blob)%4 != 0 || len(blob) > 4*value.VectorMaxDim {
			return nil, nil
		}
		v = make([]float32, len(blob)/4)
		for i := range v {
			v[i] = math.Float32frombits(binary.LittleEndian.Uint32(blob[4*i:]))
		}
		return v, args[2:]
	case command.Is(args[0], "VALUES"):
		n, ok := intIn(args[1], 1, min(len(args)-2, value.VectorMaxDim))
		if !ok {
			return nil, nil
		}
		v = make([]float32, n)
		for i := range v {
			f, ok := value.ParseScore(args[2+i])
			if !ok {
				return nil, nil
			}
			v[i] = float32(f)
		}
		return v, args[2+n:]
	}
	return nil, nil
}

// finite reports whether v can be normalized. Redis accepts other vectors too, but their distances are meaningless.
func finite(v []float32) bool { return value.VectorNorm(v) <= math.MaxFloat32 }

// similarity converts a cosine distance to a score from 0 to 1.
func similarity(distance float32) float64 { return 1 - float64(distance)/2 }
