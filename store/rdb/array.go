package rdb

import (
	"strconv"

	"github.com/sextantdb/sextant/store/value"
)

var arrayCodec = codec{
	typ:   value.Array,
	reads: []byte{TypeArray},
	read:  readArray,
	write: func(*Value) (byte, func(*Encoder, *Value)) { return TypeArray, writeArray },
}

// An array is the number of elements, a flag and, if the flag is 1, the insert cursor minus one. Each element follows as an index, a tag
// and a value. Sextant writes only strings.

// The tags of array elements. Redis accepts any element as an arrayString.
const (
	arrayString = iota
	arrayInteger
	arrayDouble
	arrayShortString
)

func writeArray(e *Encoder, v *Value) {
	var view value.SparseArray
	a := (*value.Value)(v).ReadArray(&view)
	e.Len(uint64(a.Count()))
	e.Len(min(a.Cursor, 1))
	if a.Cursor > 0 {
		e.Len(a.Cursor - 1)
	}
	a.Scan(0, value.ArrayMaxIndex, func(index uint64, element []byte) bool {
		e.Len(index)
		e.Len(arrayString)
		e.String(element)
		return true
	})
}

func readArray(d *Decoder, _ byte, v *Value) error {
	count, err := d.Len()
	if err != nil {
		return err
	}
	large := new(value.LargeArray)
	a := &large.Array
	if a.Cursor, err = d.arrayCursor(); err != nil {
		return err
	}
	for range count {
		index, err := d.arrayIndex()
		if err != nil {
			return err
		}
		element, err := d.arrayElement()
		if err != nil {
			return err
		}
		a.Set(index, element)
		if !a.Packed() {
			d.grown(large)
		}
	}
	v.Type = value.Array
	switch {
	case count == 0:
		return errEmpty
	case !a.Packed():
		return v.compactOr(0, nil, large)
	}
	d.build = a.AppendPayload(d.build[:0])
	return v.compactOr(value.SlicedArray, d.build, nil)
}

// arrayCursor reads a flag and, if it is set, the index of the last insertion.
func (d *Decoder) arrayCursor() (uint64, error) {
	at := d.Offset()
	flag, err := d.Len()
	switch {
	case err != nil || flag == 0:
		return 0, err
	case flag != 1:
		return 0, d.Corrupt(at, "invalid array cursor flag %d", flag)
	}
	last, err := d.arrayIndex()
	return last + 1, err
}

func (d *Decoder) arrayIndex() (uint64, error) {
	at := d.Offset()
	index, err := d.Len()
	if err == nil && index > value.ArrayMaxIndex {
		err = d.Corrupt(at, "invalid array index %d", index)
	}
	return index, err
}

// arrayElement returns the text of an element, which is valid until the next call.
func (d *Decoder) arrayElement() ([]byte, error) {
	at := d.Offset()
	tag, err := d.Len()
	if err != nil {
		return nil, err
	}
	switch tag {
	case arrayString, arrayShortString:
		return d.String()
	case arrayInteger:
		n, err := d.Uint64()
		d.build = strconv.AppendInt(d.build[:0], int64(n), 10)
		return d.build, err
	case arrayDouble:
		f, err := d.Double()
		d.build = value.AppendArrayDouble(d.build[:0], f)
		return d.build, err
	}
	return nil, d.Corrupt(at, "unknown array element tag %d", tag)
}
