package rdb

import (
	"errors"
	"strings"
)

// ModuleData is a record of a module that a Reader has left out.
type ModuleData struct {
	Module string // the name of the module's data type
	Key    []byte // valid during the call that reports it
	IsKey  bool   // false for an auxiliary record, which holds the module's own state
}

// ErrModuleValue is in the error chain when a value is refused because its type belongs to a module.
var ErrModuleValue = errors.New("the value has a module's type")

// A module's data is a sequence of tagged items, so it can be skipped without the module.
const (
	moduleEnd = iota
	moduleSigned
	moduleUnsigned
	moduleFloat
	moduleDouble
	moduleString
)

// moduleCodec is the format of a type that Redis implements as a module. All such types share the type byte TypeModule2,
// which an id of name and version follows.
type moduleCodec struct {
	name    string // nine characters
	version int    // the one that write produces
	// read and write handle the tagged items between the id and the end marker. read refuses a version that it does not know.
	read  func(d *Decoder, version int, v *Value) error
	write func(e *Encoder, v *Value)
}

const (
	moduleAlphabet    = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
	moduleVersionBits = 10
)

func (m *moduleCodec) writeValue(e *Encoder, v *Value) {
	var id uint64
	for _, c := range []byte(m.name) {
		id = id<<6 | uint64(strings.IndexByte(moduleAlphabet, c))
	}
	e.Len(id<<moduleVersionBits | uint64(m.version))
	m.write(e, v)
	e.Len(moduleEnd)
}

// readModule reads a value of TypeModule2. If no codec has its name, it stops after the id, with ErrModuleValue.
func (d *Decoder) readModule(at int64, v *Value) error {
	id, err := d.Len()
	if err != nil {
		return err
	}
	name := moduleName(id)
	for i := range codecs {
		m := codecs[i].module
		if m == nil || m.name != name {
			continue
		}
		if err := m.read(d, int(id&(1<<moduleVersionBits-1)), v); err != nil {
			return err
		}
		end := d.Offset()
		tag, err := d.Len()
		if err == nil && tag != moduleEnd {
			err = d.Corrupt(end, "a value of module type '%s' lacks its end marker", name)
		}
		return err
	}
	return &UnsupportedError{
		Offset: at, Reason: "The RDB file contains module data I can't load: no matching module type '" + name + "'",
		cause: ErrModuleValue, module: name,
	}
}

// readModuleAux converts the definitions of search indexes to a metadata record. It skips any other auxiliary record of a module,
// and reports it unless it is empty.
func (r *Reader) readModuleAux(rec *Record) (found bool, err error) {
	id, err := r.d.Len()
	if err != nil {
		return false, err
	}
	data := ModuleData{Module: moduleName(id)}
	if version := int(id & (1<<moduleVersionBits - 1)); isSearchRecord(data.Module, version) {
		return r.readSearchRecord(rec, data.Module, version)
	}
	return false, r.skipModule(data)
}

// skipModule skips the items that follow a module's type id, and reports them. An auxiliary record starts with an integer that
// says when to load it. It is empty if only zeros follow, as in the search records of every Redis Stack file without an index.
func (r *Reader) skipModule(data ModuleData) (err error) {
	d, empty := r.d, !data.IsKey
	for item := 0; err == nil; item++ {
		at := d.Offset()
		var tag uint64
		if tag, err = d.Len(); err != nil {
			break
		}
		empty = empty && tag <= moduleUnsigned
		switch tag {
		case moduleEnd:
			if r.o.SkippedModule != nil && !empty {
				r.o.SkippedModule(data)
			}
			return nil
		case moduleSigned, moduleUnsigned:
			var n uint64
			n, err = d.Len()
			empty = empty && (item == 0 || n == 0)
		case moduleFloat:
			_, err = d.take(4)
		case moduleDouble:
			_, err = d.take(8)
		case moduleString:
			_, err = d.String()
		default:
			err = d.Corrupt(at, "unknown item type %d in the data of module '%s'", tag, data.Module)
		}
	}
	return err
}

// Unwrap lets errors.Is find ErrModuleValue.
func (e *UnsupportedError) Unwrap() error { return e.cause }
