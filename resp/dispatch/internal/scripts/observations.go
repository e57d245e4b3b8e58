package scripts

import "bytes"

// maxStems bounds the undeclared keys that one run reports. A later run reports others, once a group covers these.
const maxStems = 8

// observations selects the calls of one run that the advisor learns of, because each costs it a pass over the script's keys.
type observations struct {
	declared bool // one report has all declared keys
	stems    [][]byte
}

// add reports whether a call outside the script's slot tells the advisor something new. A proposed prefix has no digit, so keys
// that agree up to their first digit are alike.
func (o *observations) add(key []byte, declared bool) (news bool) {
	if declared {
		news, o.declared = !o.declared, true
		return news
	}
	if len(o.stems) == maxStems {
		return false
	}
	if i := bytes.IndexAny(key, "0123456789"); i >= 0 {
		key = key[:i]
	}
	for _, stem := range o.stems {
		if bytes.Equal(stem, key) {
			return false
		}
	}
	o.stems = append(o.stems, bytes.Clone(key))
	return true
}
