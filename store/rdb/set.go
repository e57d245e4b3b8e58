package rdb

import "github.com/sextantdb/sextant/store/value"

// Sets that are listpacks have a type of their own only from version 11 on, and we write 10:
// they are written member by member, and become listpacks again when they are read.
var setCodec = codec{
	typ:   value.Set,
	reads: []byte{TypeSet, TypeSetIntset, TypeSetListpack, typeSetListpackEx, typeSetTimed},
	read:  readSet,
	write: func(v *Value) (byte, func(*Encoder, *Value)) {
		switch {
		case v.Encoding == value.Intset && v.Object == nil:
			return TypeSetIntset, writeString
		case v.TimedMembers() && v.Encoding == value.ListpackEx:
			return typeSetListpackEx, writeTimedPack
		case v.TimedMembers():
			return typeSetTimed, writeTimedSet
		}
		return TypeSet, writeSet
	},
}

// TimedMembers reports whether v is a set with a member that expires.
func (v *Value) TimedMembers() bool {
	return v.Type == value.Set && value.NextFieldExpiry(v.Type, v.Encoding, v.Payload, v.Object) != value.Never
}

func writeTimedSet(e *Encoder, v *Value) {
	s := value.SetOf(v.Encoding, v.Payload, v.Object)
	first := s.NextExpiry()
	e.Uint64(uint64(first))
	e.Len(uint64(s.Len()))
	s.EachTimed(func(m []byte, at int64) bool {
		e.elementTime(first, at)
		e.String(m)
		return e.err == nil
	})
}

func writeSet(e *Encoder, v *Value) {
	s := value.SetOf(v.Encoding, v.Payload, v.Object)
	e.Len(uint64(s.Len()))
	s.Each(func(m []byte) bool {
		e.String(m)
		return e.err == nil
	})
}

func readSet(d *Decoder, rdbType byte, v *Value) error {
	v.Type = value.Set
	var first uint64 // the earliest expiry time
	if rdbType == typeSetListpackEx || rdbType == typeSetTimed {
		var err error
		if first, err = d.Uint64(); err != nil {
			return err
		}
	}
	if rdbType == TypeSet || rdbType == typeSetTimed {
		return d.readMembers(v, rdbType == typeSetTimed, first)
	}
	from := d.Offset()
	b, err := d.String()
	if err != nil {
		return err
	}
	enc, check, name := value.Listpack, value.CheckPack, "listpack"
	if rdbType == TypeSetIntset {
		enc, check, name = value.Intset, value.CheckIntset, "intset"
	}
	n, ok := check(b)
	if rdbType == typeSetListpackEx && n > 0 {
		enc, ok = value.ListpackEx, value.CheckListpackEx(value.Set, b)
	}
	switch {
	case !ok:
		return d.Corrupt(from, "Set %s integrity check failed.", name)
	case n == 0:
		return errEmpty
	}
	o, ok := value.FitSet(enc, b, d.limits)
	if !ok {
		return d.Corrupt(from, "a set with the same member twice")
	}
	return v.compactOr(enc, b, o)
}

// readMembers reads a set that was written member by member, with times relative to first if it is timed.
func (d *Decoder) readMembers(v *Value, timed bool, first uint64) error {
	from := d.Offset()
	n, err := d.Len()
	if err != nil {
		return err
	}
	if n == 0 {
		return errEmpty
	}
	s := value.NewSetLoader(d.build, d.expected(n, max(d.limits.SetIntset, d.limits.SetEntries)), &d.limits)
	for range n {
		at := d.Offset()
		expiry := int64(0)
		if timed {
			if expiry, err = d.elementTime(first, "set member"); err != nil {
				return err
			}
		}
		m, err := d.String()
		if err != nil {
			return err
		}
		var added bool
		if timed {
			added = s.LoadExpiring(m, expiry)
		} else {
			added = s.Load(m)
		}
		if !added {
			return d.Corrupt(at, "a set with the same member twice")
		}
		if d.stage.Pool != nil || d.canceled != nil {
			_, _, o := s.Result()
			d.grown(o)
		}
	}
	if !s.Distinct() {
		return d.Corrupt(from, "a set with the same member twice")
	}
	enc, payload, o := s.Result()
	d.build = s.Scratch()
	d.tidy()
	return v.compactOr(enc, payload, o)
}
