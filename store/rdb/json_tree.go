package rdb

import (
	"fmt"
	"strconv"

	"github.com/sextantdb/sextant/store/internal/jsondoc"
)

// The node types of version jsonTree, in which RedisJSON 1 stores a document in preorder.
const (
	treeNull = 1 << iota
	treeString
	treeFloat
	treeInteger
	treeBool
	treeObject
	treeArray
	treeMember
)

// appendTree reads a node and appends it as JSON text, which the caller has to validate.
func appendTree(text []byte, r *moduleReader, depth int) []byte {
	at := r.d.Offset()
	switch node := r.uint(); {
	case r.err != nil:
	case node == treeNull:
		return append(text, "null"...)
	case node == treeString:
		return appendEscaped(text, r.string())
	case node == treeFloat:
		return strconv.AppendFloat(text, r.double(), 'e', -1, 64)
	case node == treeInteger:
		return strconv.AppendInt(text, int64(r.uint()), 10)
	case node == treeBool:
		return strconv.AppendBool(text, string(r.string()) == "1")
	case node != treeObject && node != treeArray:
		r.err = r.d.Corrupt(at, "JSON document: unexpected node type %d", node)
	case depth == jsondoc.MaxDepth:
		r.err = documentError(r.d, at, jsondoc.ErrTooDeep)
	case node == treeObject:
		return append(appendTreeEntries(append(text, '{'), r, true, depth+1), '}')
	default:
		return append(appendTreeEntries(append(text, '['), r, false, depth+1), ']')
	}
	return text
}

func appendTreeEntries(text []byte, r *moduleReader, named bool, depth int) []byte {
	for i, n := uint64(0), r.uint(); i < n && r.err == nil; i++ {
		if i > 0 {
			text = append(text, ',')
		}
		if named {
			if at := r.d.Offset(); r.uint() != treeMember && r.err == nil {
				r.err = r.d.Corrupt(at, "JSON document: an object has a value without a name")
			}
			text = append(appendEscaped(text, r.string()), ':')
		}
		text = appendTree(text, r, depth)
	}
	return text
}

// appendEscaped appends a JSON string. It keeps invalid UTF-8, so that the parser reports it.
func appendEscaped(text, s []byte) []byte {
	text = append(text, '"')
	for _, c := range s {
		if c < ' ' || c == '"' || c == '\\' {
			text = fmt.Appendf(text, `\u%04x`, c)
		} else {
			text = append(text, c)
		}
	}
	return append(text, '"')
}
