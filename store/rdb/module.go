package rdb

import "errors"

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

// skipModule reads a module's type id and its data, and reports them.
func (r *Reader) skipModule(data ModuleData) error {
	d := r.d
	id, err := d.Len()
	for err == nil {
		at := d.Offset()
		var tag uint64
		if tag, err = d.Len(); err != nil {
			break
		}
		switch tag {
		case moduleEnd:
			if data.Module = moduleName(id); r.o.SkippedModule != nil {
				r.o.SkippedModule(data)
			}
			return nil
		case moduleSigned, moduleUnsigned:
			_, err = d.Len()
		case moduleFloat:
			_, err = d.take(4)
		case moduleDouble:
			_, err = d.take(8)
		case moduleString:
			_, err = d.String()
		default:
			err = d.Corrupt(at, "unknown item type %d in the data of module '%s'", tag, moduleName(id))
		}
	}
	return err
}

// Unwrap lets errors.Is find ErrModuleValue.
func (e *UnsupportedError) Unwrap() error { return e.cause }
