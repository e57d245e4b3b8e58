package session

// Fieldsets holds the field lists of HIMPORT PREPARE by name, in the encoding of the hash commands. Owned like its Session.
type Fieldsets struct {
	session *Session
	byName  map[string][]byte
}

// Fieldsets returns those of the connection, or the separate ones of the script that it runs.
func (s *Session) Fieldsets(ofScript bool) *Fieldsets {
	if s.fieldsets == nil {
		s.fieldsets = &[2]Fieldsets{{session: s}, {session: s}}
	}
	if ofScript {
		return &s.fieldsets[1]
	}
	return &s.fieldsets[0]
}

// FieldsetBytes returns what a fieldset adds to Session.Bytes.
func FieldsetBytes(name, fields []byte) int64 {
	const mapEntryBytes = 80
	return int64(mapEntryBytes + len(name) + cap(fields))
}

// Len returns the number of fieldsets.
func (f *Fieldsets) Len() int { return len(f.byName) }

// Get returns nil for an unknown name.
func (f *Fieldsets) Get(name []byte) []byte { return f.byName[string(name)] }

// Put adds or replaces a fieldset. It keeps fields.
func (f *Fieldsets) Put(name, fields []byte) {
	f.Delete(name)
	if f.byName == nil {
		f.byName = map[string][]byte{}
	}
	f.byName[string(name)] = fields
	f.session.bytes.Add(FieldsetBytes(name, fields))
}

// Delete removes a fieldset if it exists.
func (f *Fieldsets) Delete(name []byte) {
	if fields := f.Get(name); fields != nil {
		delete(f.byName, string(name))
		f.session.bytes.Add(-FieldsetBytes(name, fields))
	}
}

// Clear removes all fieldsets.
func (f *Fieldsets) Clear() {
	for name := range f.byName {
		f.Delete([]byte(name))
	}
	f.byName = nil
}
