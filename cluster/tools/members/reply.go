package members

import (
	"encoding/json"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/resp"
)

// Reply is one node's answer to a command. Either Value or Error is set.
type Reply struct {
	session.Node
	Value *Value `json:"reply,omitempty"`
	Error string `json:"error,omitempty"` // an error reply, or why there was no reply
}

// Value is a successful reply.
type Value resp.Value

// Lines formats v like redis-cli, and passes each line of a string through escape.
func (v Value) Lines(escape func(string) string) (lines []string) {
	switch {
	case v.Kind == resp.KindNull:
		return []string{"(nil)"}
	case v.Kind == resp.KindArray && len(v.Elems) == 0:
		return []string{"(empty array)"}
	case len(v.Elems) == 0:
		for line := range strings.SplitSeq(strings.TrimSuffix(resp.Value(v).Text(), "\n"), "\n") {
			lines = append(lines, escape(strings.TrimSuffix(line, "\r")))
		}
	}
	for i, elem := range v.Elems {
		prefix := fmt.Sprintf("%d) ", i+1)
		for _, line := range Value(elem).Lines(escape) {
			lines = append(lines, prefix+line)
			prefix = strings.Repeat(" ", len(prefix))
		}
	}
	return lines
}

// MarshalJSON encodes a string that is not UTF-8 as {"base64": ...}.
func (v Value) MarshalJSON() ([]byte, error) {
	switch {
	case v.Kind == resp.KindNull:
		return []byte("null"), nil
	case v.Kind == resp.KindInt:
		return json.Marshal(v.Int)
	case v.Kind == resp.KindError:
		return json.Marshal(map[string]string{"error": string(v.Str)})
	case v.Kind == resp.KindArray || len(v.Elems) > 0:
		elems := make([]Value, len(v.Elems))
		for i, elem := range v.Elems {
			elems[i] = Value(elem)
		}
		return json.Marshal(elems)
	case !utf8.Valid(v.Str):
		return json.Marshal(map[string][]byte{"base64": v.Str})
	}
	return json.Marshal(string(v.Str))
}
