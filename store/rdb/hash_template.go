package rdb

import (
	"bytes"

	"github.com/sextantdb/sextant/store/value"
)

// hashTemplate is the field names that hashes of Redis 8.10 share. Such hashes are decoded into ordinary ones.
//
//	opcode 242  a template's id, the number of names, and the names
//	type 29     inline names, then a listpack of an ignored id and the values
//	type 30     a listpack of a template's id and the values
//	type 31     inline names, then one string per value
//	type 32     a template's id, then one string per value
//
// Inline names are 0 and a listpack, or 1, a count and strings. Redis replicates and logs HIMPORT SET as RESTORE of type 29 or 31 with
// a checksum of 0, which is accepted in a payload of version 15.
type hashTemplate [][]byte

// The forms of a template inside a DUMP payload.
const (
	templateAsPack = iota
	templateAsStrings
)

// defineTemplate reads the record after opHashTemplate.
func (d *Decoder) defineTemplate(at int64) error {
	id, err := d.Len()
	if err != nil {
		return err
	}
	if _, defined := d.templates[id]; defined {
		return d.Corrupt(at, "hash template %d is defined twice", id)
	}
	if d.templates == nil {
		d.templates = map[uint64]hashTemplate{}
	}
	d.templates[id], err = d.readTemplate(templateAsStrings)
	return err
}

func (d *Decoder) readTemplate(form uint64) (t hashTemplate, err error) {
	at, seen, repeated := d.Offset(), map[string]bool{}, false
	add := func(name []byte) bool {
		repeated = seen[string(name)]
		if !repeated {
			t, seen[string(name)] = append(t, bytes.Clone(name)), true
		}
		return !repeated
	}
	switch form {
	case templateAsPack:
		err = d.eachInPack(add)
	case templateAsStrings:
		var n uint64
		if n, err = d.Len(); err == nil {
			err = d.eachString(n, add)
		}
	default:
		err = d.Corrupt(d.Offset(), "unknown form %d of a hash template", form)
	}
	if repeated {
		return nil, d.Corrupt(at, "a hash template repeats a field")
	}
	return t, err
}

// eachInPack reads a listpack, and visits its elements until visit returns false.
func (d *Decoder) eachInPack(visit func([]byte) bool) error {
	at := d.Offset()
	pack, err := d.String()
	if err != nil {
		return err
	}
	if _, ok := value.CheckPack(pack); !ok {
		return d.Corrupt(at, "Hash listpack integrity check failed.")
	}
	value.EachInPack(pack, visit)
	return nil
}

// eachString reads and visits n strings, until visit returns false.
func (d *Decoder) eachString(n uint64, visit func([]byte) bool) error {
	for range n {
		if s, err := d.String(); err != nil || !visit(s) {
			return err
		}
	}
	return nil
}

func (d *Decoder) readTemplateHash(rdbType byte, v *Value) (err error) {
	at := d.Offset()
	var fields hashTemplate
	if rdbType != typeTemplatePackRef {
		var idOrForm uint64
		if idOrForm, err = d.Len(); err != nil {
			return err
		}
		if rdbType == typeTemplateArrayRef {
			fields = d.templates[idOrForm]
		} else if fields, err = d.readTemplate(idOrForm); err != nil {
			return err
		}
	}
	h, values, valid := value.NewHash(d.build, &d.limits), 0, true
	add := func(val []byte) bool {
		valid = values < len(fields) && h.Set(fields[values], val)
		if valid {
			_, _, o := h.Result()
			d.grown(o)
			values++
		}
		return valid
	}
	if rdbType == typeTemplateArray || rdbType == typeTemplateArrayRef {
		err = d.eachString(uint64(len(fields)), add)
	} else {
		afterID := false
		err = d.eachInPack(func(element []byte) bool {
			if afterID {
				return add(element)
			}
			if id, ok := value.ParseInt(element); ok && rdbType == typeTemplatePackRef {
				fields = d.templates[uint64(id)]
			}
			afterID = true
			return true
		})
	}
	switch {
	case err != nil:
		return err
	case len(fields) == 0:
		return d.Corrupt(at, "the template of a hash is undefined or empty")
	case !valid || values < len(fields):
		return d.Corrupt(at, "a hash does not have one value for each field of its template")
	}
	return v.builtHash(d, &h)
}
