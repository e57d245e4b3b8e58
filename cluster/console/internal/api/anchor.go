package api

import "net/http"

var errShifted = statusError{http.StatusConflict, "another client has changed or moved this element since the page showed it; refresh the key"}

// anchor protects an element that is addressed by an index, which refers to another element once its list or array has shifted.
// It identifies the contents that the page showed at that index. Within a JSON document, the anchor is the outermost array element
// on the path, because the parts of two elements can be equal.
type anchor struct {
	ID      string `json:"id"` // an index, or a JSONPath
	Version string `json:"version"`
}

// check fails if the anchor's index has other contents by now. A nil anchor passes.
func (a *anchor) check(c *conn, ed editor, key []byte) error {
	if a == nil {
		return nil
	}
	if ed.read == nil {
		return errBadEdit
	}
	current, err := ed.read(c, element{key: string(key), id: a.ID})
	if err == nil && (current.IsNull() || versionOf(current) != a.Version) {
		return errShifted
	}
	return err
}
