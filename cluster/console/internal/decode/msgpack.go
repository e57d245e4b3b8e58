package decode

import (
	"encoding/json"
	"fmt"
	"math"
	"unicode/utf8"

	"github.com/hashicorp/go-msgpack/v2/codec"
)

// messagePackText returns an array or a map as JSON.
func messagePackText(data []byte) (text []byte, ok bool) {
	if first := data[0]; (first < 0x80 || first > 0x9f) && (first < 0xdc || first > 0xdf) {
		return nil, false
	}
	handle := &codec.MsgpackHandle{WriteExt: true} // tells strings from binary data
	handle.MaxDepth, handle.MaxInitLen = 2*maxDepth, 16
	var item any // the data has no schema
	in := codec.NewDecoderBytes(data, handle)
	if err := in.Decode(&item); err != nil || in.NumBytesRead() != len(data) {
		return nil, false
	}
	text, err := json.Marshal(forJSON(item))
	return text, err == nil
}

// forJSON replaces the parts of a decoded item that JSON lacks.
func forJSON(item any) any {
	switch v := item.(type) {
	case []any:
		for i := range v {
			v[i] = forJSON(v[i])
		}
	case map[any]any:
		object := make(map[string]any, len(v))
		for key, value := range v {
			object[fmt.Sprint(forJSON(key))] = forJSON(value)
		}
		return object
	case string:
		if !utf8.ValidString(v) {
			return forJSON([]byte(v))
		}
	case []byte:
		return fmt.Sprintf("h'%x'", v)
	case float64:
		if math.IsNaN(v) || math.IsInf(v, 0) {
			return fmt.Sprint(v)
		}
	case codec.RawExt:
		return fmt.Sprintf("ext %d h'%x'", v.Tag, v.Data)
	}
	return item
}
