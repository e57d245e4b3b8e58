package jsondoc

import (
	"bytes"
	"fmt"
	"math"
	"strconv"
	"unicode/utf8"
)

// A float64 keeps any decimal of safeDigits, and fullDigits identify any float64.
const (
	safeDigits = 15
	fullDigits = 17
)

// Audit records where a parsed document differs from its text, apart from notation.
type Audit struct {
	// LongFloats is set if a float has an exponent or more than 15 digits. Another parser may round it differently.
	LongFloats bool

	first   string
	changes int
}

// Changes describes the first change and counts the others. It returns "" if there is none.
func (a *Audit) Changes() string {
	if a.changes > 1 {
		return fmt.Sprintf("%s (the first of %d changes)", a.first, a.changes)
	}
	return a.first
}

// changed records a change to the token that was read last.
func (b *Builder) changed(what string) {
	b.Audit.changes++
	if b.Audit.changes == 1 {
		b.Audit.first = fmt.Sprintf("at %.100q, %s", b.decoder.StackPointer(), what)
	}
}

func (b *Builder) auditNumber(text []byte, n Node) {
	if n.Kind() != Float || len(text) <= safeDigits+len(".") && !bytes.ContainsAny(text, "eE") {
		return
	}
	b.Audit.LongFloats = true
	if !denotes(text, n.Float()) {
		b.changed(fmt.Sprintf("%.50s becomes %s", text, appendNumberText(nil, n)))
	}
}

// denotes reports whether text is f printed with at most fullDigits, as 0.10000000000000001 is 0.1. REQUIRES: text parses as f.
func denotes(text []byte, f float64) bool {
	if !bytes.ContainsAny(text, ".eE") { // an integer beyond 64 bits
		return false
	}
	var given, printed [32]byte
	digits := appendSignificant(given[:0], text)
	for _, precision := range [...]int{-1, min(len(digits), fullDigits) - 1} {
		if bytes.Equal(digits, appendSignificant(printed[:0], strconv.AppendFloat(printed[:0], f, 'e', precision, 64))) {
			// Zeros before the decimal point count towards fullDigits.
			return precision < 0 || math.Abs(f) < math.Pow10(fullDigits) || bytes.ContainsAny(text, "eE")
		}
	}
	return false
}

// appendSignificant appends the significant digits of a number to an empty dst, which may share its memory.
func appendSignificant(dst, number []byte) []byte {
	for _, c := range number {
		if c > '9' { // the exponent
			break
		}
		if c >= '0' {
			dst = append(dst, c)
		}
	}
	return bytes.Trim(dst, "0")
}

// auditString returns raw as valid UTF-8. It reads each invalid byte as Latin-1, which keeps the byte's value.
func (b *Builder) auditString(raw []byte) []byte {
	if utf8.Valid(raw) {
		return raw
	}
	b.changed("bytes that are not UTF-8 are read as Latin-1")
	var valid []byte
	for len(raw) > 0 {
		r, size := utf8.DecodeRune(raw)
		if size == 1 {
			r = rune(raw[0])
		}
		valid, raw = utf8.AppendRune(valid, r), raw[size:]
	}
	return valid
}
