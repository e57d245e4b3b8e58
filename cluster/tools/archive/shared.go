package archive

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"

	"github.com/sextantdb/sextant/cluster/membership/shared"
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

// SharedAt returns the source's shared users and settings as of head. It uses the newest base if retention has deleted the object
// with the latest State, or if an older release has written the log without naming that object.
func (l Log) SharedAt(ctx context.Context, head *Header) (items []Item, _ error) {
	if head.Stated > 0 {
		for o, err := range l.fetchAll(ctx, head.Stated, head.Stated) {
			if IsMissing(err) {
				break
			} else if err == nil {
				err = o.Each(func(r *Record) error {
					if r.State != nil {
						items = r.State.Shared
					}
					return nil
				})
			}
			return items, err
		}
	}
	bases, err := l.Bases(ctx)
	if err != nil {
		return nil, err
	}
	newest, err := l.Current(ctx, bases, head)
	if newest == nil {
		return nil, err
	}
	a := &Archive{at: newest.At}
	if a.Manifest, err = readManifest(ctx, newest.At); err != nil {
		return nil, err
	}
	return a.readShared(ctx)
}
