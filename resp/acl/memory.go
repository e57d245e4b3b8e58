package acl

// Memory estimates in bytes, without the texts.
const (
	userBytes     = 256 // with its Account
	selectorBytes = 256
	textBytes     = 32 // a password, pattern or rule
	entryBytes    = 112
)

// Bytes is the memory of all users. It takes no lock.
func (l *List) Bytes() int64 { return l.bytes.Load() }

// assign makes u, which may be nil, the user of a, and returns the previous one. REQUIRES: l.mu.
func (l *List) assign(a *Account, u *User) (old *User) {
	old = a.User()
	if old != nil && u != nil && len(old.plaintext) > 0 { // saved and shared rules have only the hashes
		for p, password := range old.plaintext {
			u.keepPlaintext(p, password)
		}
		u.finish()
	}
	a.user.Store(u)
	l.bytes.Add(u.size() - old.size())
	return old
}

func (u *User) size() int64 {
	if u == nil {
		return 0
	}
	return u.bytes
}

func (u *User) measure() int64 {
	n := userBytes + len(u.Name) + textBytes*len(u.passwords)
	for _, password := range u.plaintext {
		n += textBytes + len(password)
	}
	for _, s := range u.selectors {
		n += selectorBytes + textsBytes(s.channels) + textsBytes(s.rules) + 8*len(s.databases)
		for _, k := range s.keys {
			n += textBytes + len(k.pattern)
		}
		for _, args := range s.firstArgs {
			n += textsBytes(args)
		}
	}
	return int64(n)
}

func textsBytes(texts []string) (n int) {
	for _, text := range texts {
		n += textBytes + len(text)
	}
	return n
}

// Bytes is the memory of the log.
func (l *Log) Bytes() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.bytes
}

func (e *Entry) bytes() int64 { return int64(entryBytes + len(e.Object) + len(e.User) + len(e.Client)) }
