package standby

import (
	"encoding/json"

	"github.com/sextantdb/sextant/cluster/membership/shared"
)

const indexesEntry = "indexes"

// indexesOrigin is the place in the archive that the search definitions come from.
type indexesOrigin struct {
	Epoch int64    `json:"epoch"`
	At    Position `json:"at"`
}

// SetIndexes stores the search definitions that the archive has at b.To, where "" means none. now is the role in force for d.
// A delayed follower can undo neither a later change of the archive nor a client's change after the promotion.
func SetIndexes(d *shared.Draft, now Role, b *Batch, definitions string) error {
	if now != b.Role || now.State != Standby {
		return ErrRoleChanged
	}
	var last indexesOrigin
	origin, _ := d.Get(entryKind, indexesEntry)
	outdated := json.Unmarshal([]byte(origin.Value), &last) == nil && last.Epoch == now.Epoch && last.At.Compare(b.To) > 0
	switch stored, _ := d.Get(shared.Search, shared.SearchEntry); {
	case outdated || string(stored.Value) == definitions:
		return nil
	case definitions == "":
		d.Release(shared.Search, shared.SearchEntry)
	default:
		d.Set(shared.Search, shared.SearchEntry, definitions)
	}
	text, _ := json.Marshal(indexesOrigin{now.Epoch, b.To}) // cannot fail for this type
	d.Set(entryKind, indexesEntry, string(text))
	return nil
}
