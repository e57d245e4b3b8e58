package archive

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"

	"github.com/sextantdb/sextant/cluster/internal/membership/shared"
)

const (
	sharedName = "shared.json"
	// maxSharedBytes allows for the encoding of the largest shared state.
	maxSharedBytes = 4 * shared.MaxBytes
)

// Item is a shared user or setting. A user's value is its ACL rules, or empty if the user was deleted.
type Item struct {
	shared.Key
	Value shared.Text `json:"value"`
}

// StoreShared writes the shared users and settings.
func (w *Writer) StoreShared(ctx context.Context, items []Item) error {
	text, err := json.Marshal(items)
	if err == nil {
		w.Shared, err = w.write(ctx, sharedName, bytes.NewReader(text))
	}
	return err
}

func (a *Archive) readShared(ctx context.Context) (items []Item, err error) {
	if a.Shared.Name == "" {
		return nil, nil
	}
	err = a.read(ctx, a.Shared, func(in io.Reader) error {
		text, err := io.ReadAll(io.LimitReader(in, maxSharedBytes))
		if err == nil {
			err = json.Unmarshal(text, &items)
		}
		if err != nil {
			return fmt.Errorf("%q: %w", a.Shared.Name, err)
		}
		return nil
	})
	return items, err
}
