package vectorset

import (
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/value"
)

const (
	defaultM           = 16
	defaultBuildEffort = 200
)

// edit must precede a change to the set.
func (s *lookup) edit(c *command.Ctx) {
	if s.found {
		c.Txn.AmendEntry(s.entry, c.Argv[1])
	}
}

// commit follows a change, and stores the set if it is new.
func (s *lookup) commit(c *command.Ctx) {
	key := c.Argv[1]
	if s.found {
		c.Txn.AmendedEntry(s.entry, key)
	} else {
		c.Txn.SetObject(key, s.Vectors, store.NoExpire)
		c.Created(key)
	}
	c.Notify(command.EventModule, c.Cmd.LowerName(), key)
}

// addition holds the arguments of VADD.
type addition struct {
	config           value.VectorConfig // of the set, if the command creates it
	vector           []float32
	name, attributes []byte // attributes is nil without SETATTR
	effort           int
}

func parseAddition(c *command.Ctx) (a addition, err resp.Error) {
	a.config, a.effort = value.VectorConfig{Quantization: value.VectorInt8, M: defaultM}, defaultBuildEffort
	args, reduced, ok := c.Argv[2:], 0, true
	if command.Is(args[0], "REDUCE") {
		reduced, ok = intIn(args[1], 1, value.VectorMaxDim)
		args = args[2:]
	}
	a.vector, args = parseVector(args)
	if !ok || a.vector == nil || reduced > len(a.vector) {
		return a, errVector
	}
	a.config.Dim = len(a.vector)
	if reduced > 0 {
		a.config.Dim, a.config.InputDim = reduced, len(a.vector)
	}
	if len(args) == 0 {
		return a, resp.ErrWrongArgs(c.Cmd.Name)
	}
	for a.name, args = args[0], args[1:]; len(args) > 0; args = args[1:] {
		switch option, hasValue := args[0], len(args) > 1; {
		case command.Is(option, "CAS"): // asks Redis to search in a thread
		case command.Is(option, "NOQUANT"):
			a.config.Quantization = value.VectorFloat32
		case command.Is(option, "Q8"):
			a.config.Quantization = value.VectorInt8
		case command.Is(option, "BIN"):
			a.config.Quantization = value.VectorBinary
		case hasValue && command.Is(option, "SETATTR"):
			a.attributes, args = args[1], args[1:]
			if a.attributes == nil {
				a.attributes = []byte{}
			}
		case hasValue && command.Is(option, "EF"):
			a.effort, ok = intIn(args[1], 1, maxEffort)
			if !ok {
				return a, errEffort
			}
			args = args[1:]
		case hasValue && command.Is(option, "M"):
			a.config.M, ok = intIn(args[1], value.VectorMinM, value.VectorMaxM)
			if !ok {
				return a, "ERR invalid M"
			}
			args = args[1:]
		default:
			return a, "ERR invalid option after element"
		}
	}
	if a.config.Dim*a.config.InputDim > value.VectorMaxProjection {
		return a, resp.Errorf("ERR the projection matrix would have more than %d entries", value.VectorMaxProjection)
	}
	return a, ""
}

// mismatch returns the error if the addition does not fit an existing set.
func (a *addition) mismatch(s value.Vectors) resp.Error {
	switch want := a.config; {
	case want.Quantization != s.Quantization:
		return "ERR asked quantization mismatch with existing vector set"
	case want.M != s.M:
		return "ERR asked M value mismatch with existing vector set"
	case want.InputDim > 0 && s.InputDim == 0 && len(a.vector) == s.Dim:
		return "ERR cannot add projection to existing set without projection"
	case want.Dim != s.Dim || (want.InputDim > 0) != (s.InputDim > 0):
		return errDimension(len(a.vector), s)
	case want.InputDim != s.InputDim:
		return errInputDimension(want.InputDim, s)
	case s.Len() == value.VectorMaxLen:
		return "ERR the vector set is full"
	}
	return ""
}

func vadd(c *command.Ctx) {
	a, err := parseAddition(c)
	if err != "" {
		c.Fail(err)
		return
	}
	s, ok := open(c)
	if !ok {
		return
	}
	if !s.found {
		s.Vectors = value.NewVectors(a.config)
	} else if err := a.mismatch(s.Vectors); err != "" {
		c.Fail(err)
		return
	}
	if s.PutCost(a.effort) > value.VectorMaxPutCost && !c.Propagated() {
		c.Fail(resp.Errorf("ERR EF * M * (bytes per vector + 256) may not exceed %d in a set of this size", value.VectorMaxPutCost))
		return
	}
	if s.InputDim > 0 {
		a.vector = s.Project(a.vector)
	}
	if !finite(a.vector) && !c.Propagated() {
		c.Fail(errVector)
		return
	}
	s.edit(c)
	c.Out.Bool(s.Put(a.name, a.vector, a.attributes, a.effort))
	s.commit(c)
}

func vrem(c *command.Ctx) {
	s, id, ok := openElement(c, replyFalse)
	if !ok {
		return
	}
	if key := c.Argv[1]; s.Len() == 1 {
		c.Txn.Delete(key)
		c.Notify(command.EventModule, "vrem", key)
		c.Notify(command.EventGeneric, "del", key)
	} else {
		s.edit(c)
		s.Remove(id)
		s.commit(c)
	}
	c.Out.Bool(true)
}

func vsetattr(c *command.Ctx) {
	if s, id, ok := openElement(c, replyFalse); ok {
		s.edit(c)
		s.SetAttributes(id, c.Argv[3])
		s.commit(c)
		c.Out.Bool(true)
	}
}

func vloadchunk(c *command.Ctx) {
	s, ok := open(c)
	if !ok {
		return
	}
	s.edit(c)
	loaded, err := s.LoadPiece(c.Argv[2])
	if err != nil {
		c.Fail(resp.Errorf("ERR invalid chunk: %v", err))
		return
	}
	s.Vectors = loaded
	s.commit(c)
	c.Out.OK()
}
