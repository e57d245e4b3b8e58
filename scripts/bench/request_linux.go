package main

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"strconv"
)

// template is the encoded requests of a unit, with gaps for the words that contain a number.
type template struct {
	pieces   []piece
	tail     []byte
	requests int
}

// piece is fixed bytes and then a word of the form prefix, number, suffix.
type piece struct {
	fixed          []byte
	prefix, suffix string
	number         byte // the letter of its placeholder
}

var numbered = regexp.MustCompile(`^(.*)\$([iksr])(.*)$`)

// add appends a request. expand returns the text of a word without a number.
func (t *template) add(words []string, expand func(word string) string) {
	t.requests++
	t.tail = fmt.Appendf(t.tail, "*%d\r\n", len(words))
	for _, word := range words {
		if m := numbered.FindStringSubmatch(word); m != nil && literals[word] == "" {
			t.pieces, t.tail = append(t.pieces, piece{t.tail, m[1], m[3], m[2][0]}), nil
		} else {
			text := expand(word)
			t.tail = fmt.Appendf(t.tail, "$%d\r\n%s\r\n", len(text), text)
		}
	}
}

// numbers draws the numbers of a workload's placeholders.
type numbers struct {
	rand       *rand.Rand
	size, keys int
	unit       int
	// ordered makes $r count up, so that a preload writes each key once.
	ordered bool
	next    int
}

func (n *numbers) key() int {
	if !n.ordered {
		return n.rand.IntN(n.keys)
	}
	n.next++
	return (n.next - 1) % n.keys
}

// appendUnit appends the requests of the next unit.
func (t *template) appendUnit(out []byte, n *numbers) []byte {
	const twelveDigits = 1_000_000_000_000
	n.unit++
	i, k := n.rand.IntN(n.size), n.rand.IntN(n.keys)
	var scratch [20]byte
	for p := range t.pieces {
		p, digits := &t.pieces[p], scratch[:0]
		switch p.number {
		case 'i':
			digits = strconv.AppendInt(digits, int64(i), 10)
		case 'k':
			digits = strconv.AppendInt(digits, int64(k), 10)
		case 's':
			digits = strconv.AppendInt(digits, int64(n.unit), 10)
		case 'r':
			digits = strconv.AppendInt(digits, twelveDigits+int64(n.key()), 10)[1:]
		}
		out = strconv.AppendInt(append(append(out, p.fixed...), '$'), int64(len(p.prefix)+len(digits)+len(p.suffix)), 10)
		out = append(append(append(append(append(out, "\r\n"...), p.prefix...), digits...), p.suffix...), "\r\n"...)
	}
	return append(out, t.tail...)
}
