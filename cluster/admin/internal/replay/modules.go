package replay

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/big"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/value"
)

// SameModules reports whether the module commands of the server with this INFO are known to have the same effect as Sextant's.
func SameModules(info map[string]string) bool {
	return strings.HasPrefix(info["redis_version"], "8.8.") // Valkey reports 7.2.4
}

// ForOtherModules replaces each module command, such as JSON.DEL, with a copy of its key.
func ForOtherModules(steps []Step) {
	for i, step := range steps {
		if step.Argv != nil && strings.Contains(step.Argv[0], ".") {
			steps[i].Argv = nil
		}
	}
}

// jsonTextHeader precedes the text of a document: the id of module type ReJSON-RL in version 3, and the tag of a string.
const jsonTextHeader = "\x81\x45\xe2\x52\x38\xdf\x91\x2c\x03\x05"

// Body returns a DUMP payload without its version and checksum.
func Body(payload []byte) []byte { return payload[:max(len(payload)-footerBytes, 0)] }

const footerBytes = 10

// jsonText returns the text of the document that raw ends with, or nil if the document is not stored as text.
func jsonText(raw []byte) []byte {
	for {
		if _, raw, _ = bytes.Cut(raw, []byte(jsonTextHeader)); len(raw) == 0 {
			return nil
		}
		asString := slices.Concat([]byte{rdb.TypeString}, raw[:len(raw)-1], make([]byte, footerBytes)) // without the module's end marker
		if v, err := rdb.ParsePayload(asString, rdb.ReaderOptions{SkipChecksum: true}); err == nil {   // else the header was in the key
			return v.Payload
		}
	}
}

// Alteration describes the first difference between a JSON document as the source serialized it and as it was decoded into rec.
// It returns "" if there is none, and for other types. raw is the RDB record, or the Body of the DUMP payload.
func Alteration(raw []byte, rec *rdb.Record) string {
	if rec == nil || rec.Value.Type != value.JSON {
		return ""
	}
	text := jsonText(raw)
	if text == nil {
		return ""
	}
	return jsonDifference(text, jsonText(Body(rdb.AppendPayload(nil, &rec.Value, rdb.WriterOptions{}))))
}

// jsonDifference ignores white space and the notation of strings and numbers.
func jsonDifference(source, target []byte) string {
	if bytes.Equal(source, target) {
		return ""
	}
	from, to := json.NewDecoder(bytes.NewReader(source)), json.NewDecoder(bytes.NewReader(target))
	from.UseNumber()
	to.UseNumber()
	for {
		a, errA := from.Token()
		b, errB := to.Token()
		switch {
		case errors.Is(errA, io.EOF) && errors.Is(errB, io.EOF):
			return ""
		case errA != nil || errB != nil:
			return "its text changes"
		case a != b && !sameNumber(a, b):
			return fmt.Sprintf("%.50q becomes %.50q", fmt.Sprint(a), fmt.Sprint(b))
		}
	}
}

func sameNumber(a, b json.Token) bool {
	var exact [2]big.Rat
	for i, token := range []json.Token{a, b} {
		number, _ := token.(json.Number)
		if _, ok := exact[i].SetString(number.String()); !ok {
			return false
		}
	}
	return exact[0].Cmp(&exact[1]) == 0
}
