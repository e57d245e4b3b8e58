package value

import "github.com/sextantdb/sextant/store/internal/pool"

var suggestionsDescriptor = descriptor{
	TypeInfo: TypeInfo{
		Name: "trietype0",
		View: View{
			Length: "FT.SUGLEN", Unit: "suggestion", Read: "FT._SUGRANGE", Paging: ByRank,
			Columns: []string{"Index", "Text", "Score", "Payload"},
		},
	},
	operations: suggestionsType{},
	redisType:  redisModuleType,
}

type suggestionsType struct{}

func (suggestionsType) compactLen(Encoding, []byte) int { return 0 }
func (suggestionsType) blocks(o Object) pool.Collection { return o.(SuggestionDictionary).Dictionary }
func (suggestionsType) repack(o Object) Object          { return o }

// digest ignores the order of the entries, which depends on the Unicode version of the release.
func (suggestionsType) digest(v *Value, d digester) {
	for entry := range v.Object.(SuggestionDictionary).From(0) {
		d.begin()
		d.add(entry.Text)
		d.addScore(float64(entry.Weight))
		d.add(entry.Payload)
		d.end()
	}
}

func (suggestionsType) rebuild(v *Value, e *CommandEncoder) {
	if e.restoreSmall(v) {
		return
	}
	for entry := range v.Object.(SuggestionDictionary).From(0) {
		e.begin("FT.SUGADD")
		e.addStable(entry.Text)
		e.extend(appendScore(e.buf, float64(entry.Weight)))
		if len(entry.Payload) > 0 {
			e.addText("PAYLOAD")
			e.addStable(entry.Payload)
		}
		e.parts = 1
		e.flush()
		if e.err != nil {
			return
		}
	}
}
