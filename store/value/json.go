package value

import "github.com/sextantdb/sextant/store/internal/jsondoc"

// The types through which commands read and edit JSON documents.
type (
	JSONAudit     = jsondoc.Audit
	JSONBuilder   = jsondoc.Builder
	JSONDoc       = jsondoc.Doc
	JSONEditor    = jsondoc.Editor
	JSONKind      = jsondoc.Kind
	JSONMatch     = jsondoc.Match
	JSONNode      = jsondoc.Node
	JSONParsed    = jsondoc.Parsed
	JSONPath      = jsondoc.Path
	JSONPrecision = jsondoc.Precision
	JSONPrinter   = jsondoc.Printer
	JSONQuery     = jsondoc.Query
)

// The values of JSONKind and JSONPrecision, and the limit on nesting.
const (
	JSONNull    = jsondoc.Null
	JSONBool    = jsondoc.Bool
	JSONInteger = jsondoc.Integer
	JSONFloat   = jsondoc.Float
	JSONString  = jsondoc.String
	JSONArray   = jsondoc.Array
	JSONObject  = jsondoc.Object

	JSONFloat64  = jsondoc.Float64
	JSONFloat32  = jsondoc.Float32
	JSONFloat16  = jsondoc.Float16
	JSONBFloat16 = jsondoc.BFloat16

	JSONMaxDepth = jsondoc.MaxDepth
)

// ErrJSONTooDeep refuses nesting beyond JSONMaxDepth.
var ErrJSONTooDeep = jsondoc.ErrTooDeep

// LargeJSON is a JSON document that does not fit in a payload.
type LargeJSON struct{ Doc JSONDoc }

// Type implements Object.
func (*LargeJSON) Type() Type { return JSON }

// Encoding implements Object.
func (*LargeJSON) Encoding() Encoding { return Raw }

// Len implements Object. See JSONLen.
func (j *LargeJSON) Len() int { return JSONLen(j.Doc.Root()) }

// MemBytes implements Object.
func (j *LargeJSON) MemBytes() int64 { return j.Doc.MemBytes() }

// Clone implements Object.
func (j *LargeJSON) Clone() Object { return &LargeJSON{j.Doc.Clone()} }

// JSONLen returns the number of top-level entries of a document. A scalar counts as one.
func JSONLen(root JSONNode) int {
	if root.Kind()&(JSONArray|JSONObject) == 0 {
		return 1
	}
	return root.Len()
}

// JSONRoot returns the top-level value of a JSON document.
func (v *Value) JSONRoot() JSONNode {
	if v.Object != nil {
		return v.Object.(*LargeJSON).Doc.Root()
	}
	return jsondoc.Packed(v.Payload)
}

// JSONValue converts a document that no store holds. The result aliases a small document and takes over a large one.
func JSONValue(d *JSONDoc) Value {
	if d.Packed() {
		return Value{Type: JSON, Encoding: Raw, Payload: d.Payload()}
	}
	return Value{Type: JSON, Encoding: Raw, Object: &LargeJSON{d.Take()}}
}
