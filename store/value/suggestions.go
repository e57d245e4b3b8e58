package value

import "github.com/sextantdb/sextant/store/internal/suggest"

// The types through which commands read and edit suggestion dictionaries.
type (
	Suggestion       = suggest.Entry
	SuggestionQuery  = suggest.Query
	SuggestionSearch = suggest.Search
)

// SuggestionMaxPrefixBytes is the limit of SuggestionQuery.Prefix.
const SuggestionMaxPrefixBytes = suggest.MaxPrefixBytes

// SuggestionDictionary is the value of the type Suggestions. It is an Object at any size, and may be empty.
type SuggestionDictionary struct{ *suggest.Dictionary }

// NewSuggestionDictionary returns an empty dictionary.
func NewSuggestionDictionary() SuggestionDictionary {
	return SuggestionDictionary{new(suggest.Dictionary)}
}

// SuggestionText returns the part of text that a dictionary stores, and reports whether it is within the limits.
func SuggestionText(text []byte) ([]byte, bool) { return suggest.Storable(text) }

// Type implements Object.
func (SuggestionDictionary) Type() Type { return Suggestions }

// Encoding implements Object.
func (SuggestionDictionary) Encoding() Encoding { return Raw }

// Clone implements Object.
func (s SuggestionDictionary) Clone() Object { return SuggestionDictionary{s.Dictionary.Clone()} }
