package vm

import "math"

// varName identifies a variable in error messages. It is an index into chunk.names plus one, so that compiled code stores two
// bytes for it instead of a string.
type varName uint16

// unnamed is the varName of an expression that is not a variable, and of the variables of a chunk beyond the first 65,535.
const unnamed varName = 0

type varKind uint8

const (
	varLocal varKind = iota
	varUpvalue
	varGlobal
	varField
	varMethod
)

var varKindNames = [...]string{"local", "upvalue", "global", "field", "method"}

type variable struct {
	name string
	kind varKind
}

// describe returns the name of the variable that e reads.
func (c *compiler) describe(e exprNode) varName {
	switch e := e.(type) {
	case *exprLocal:
		return c.name(varLocal, e.v.name)
	case *exprUpval:
		return c.name(varUpvalue, e.name)
	case *exprGlobal:
		return c.name(varGlobal, e.name.s)
	case *exprIndex:
		if key := constantString(e.key); key != nil {
			return c.name(varField, cString(key.s))
		}
		return c.name(varField, "?")
	case *exprParen:
		return c.describe(e.e)
	}
	return unnamed
}

func (c *compiler) name(kind varKind, name string) varName {
	v := variable{name, kind}
	id, known := c.names[v]
	if !known && len(c.chunk.names) < math.MaxUint16 {
		c.chunk.names = append(c.chunk.names, v)
		id = varName(len(c.chunk.names))
		c.names[v] = id
	}
	return id
}

// variable returns the kind and the name of a variable of the function that runs in f, or empty strings.
func (f *frame) variable(id varName) (kind, name string) {
	if id == unnamed || f.fn == nil || f.fn.proto == nil || int(id) > len(f.fn.proto.chunk.names) {
		return "", ""
	}
	v := f.fn.proto.chunk.names[id-1]
	return varKindNames[v.kind], v.name
}

// named is "local 'x' (a nil value)", or "a nil value" for a value without a name.
func (f *frame) named(id varName, v Value) string {
	if kind, name := f.variable(id); kind != "" {
		return kind + " '" + name + "' (a " + v.TypeName() + " value)"
	}
	return "a " + v.TypeName() + " value"
}
