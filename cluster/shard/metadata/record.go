package metadata

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"io"
	"strconv"
)

// member is one member of a record. A map would lose their order, which is part of the format.
type member struct {
	name  string
	value []byte
}

func encode(members []member) []byte {
	size := len("{}")
	for _, m := range members {
		size += len(`,"":`) + len(m.name) + len(m.value)
	}
	b := append(make([]byte, 0, size), '{')
	for i, m := range members {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(append(strconv.AppendQuote(b, m.name), ':'), m.value...)
	}
	return append(b, '}')
}

var errNotObject = errors.New("it is not one JSON object")

// decode returns the members of a record. Their values alias it.
func decode(record []byte) (members []member, err error) {
	d := jsontext.NewDecoder(bytes.NewBuffer(record), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	if token, err := d.ReadToken(); err != nil || token.Kind() != '{' {
		return nil, errNotObject
	}
	for {
		token, err := d.ReadToken()
		if err != nil {
			return nil, err
		}
		if token.Kind() == '}' {
			break
		}
		name := token.String()
		value, err := d.ReadValue()
		if err != nil {
			return nil, err
		}
		end := int(d.InputOffset())
		members = append(members, member{name, record[end-len(value) : end]})
	}
	if _, err := d.ReadToken(); err != io.EOF {
		return nil, errNotObject
	}
	return members, nil
}
