package admin

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/sextantdb/sextant/cluster/admin/internal/replay"
	"github.com/sextantdb/sextant/store/rdb"
)

// maxAlteredKeys bounds a follower's list of altered keys.
const maxAlteredKeys = 100_000

// alteredKeys are the keys whose values the target cannot represent exactly, each with its first difference.
type alteredKeys map[replay.Key]string

// track keeps the list exact across steps: it replaces each step that involves an altered key with copies.
func (a alteredKeys) track(steps []replay.Step) []replay.Step {
	for i, step := range steps {
		if a[step.Key] == "" && (step.Move == nil || a[step.Move.To] == "") {
			continue
		}
		if steps[i] = (replay.Step{Key: step.Key}); step.Move != nil {
			steps = append(steps, replay.Step{Key: step.Move.To})
		}
	}
	return steps
}

// forget drops the keys of one database, or of replay.AllDatabases.
func (a alteredKeys) forget(db int) {
	maps.DeleteFunc(a, func(key replay.Key, _ string) bool { return db == replay.AllDatabases || key.DB == db })
}

func (a alteredKeys) checkLimit() error {
	if len(a) > maxAlteredKeys {
		return Errorf("Store long numbers as strings.", "more than %d JSON documents cannot be copied exactly", maxAlteredKeys)
	}
	return nil
}

func (a alteredKeys) describe(key replay.Key) string {
	return fmt.Sprintf("key %q in database %d is not copied exactly: %s", key.Name, key.DB, a[key])
}

func (a alteredKeys) describeAll() (lines []string) {
	for key := range a {
		lines = append(lines, a.describe(key))
	}
	slices.Sort(lines)
	return lines
}

// store queues a key's whole state for the target. raw is the source's serialization of rec; see replay.Alteration.
func (f *follower) store(key replay.Key, rec *rdb.Record, raw []byte) {
	f.target.store(key, rec)
	f.vectors.copied(key, rec)
	change, known := replay.Alteration(raw, rec), f.altered[key] != ""
	if change == "" {
		delete(f.altered, key)
	} else if f.altered[key] = change; !known && len(f.altered) <= namedRepairs {
		f.eventf("warning: %s", f.altered.describe(key))
	}
}

// recordTap keeps the bytes of the record that an rdb.Reader is reading through it.
type recordTap struct {
	src   io.Reader
	rec   *rdb.Record // the argument of Reader.Next; nil to keep nothing
	ended bool        // src has failed or run out, so a decoding error may be due to the connection
	buf   bytes.Buffer
	start int64 // the offset of buf in src
}

func (t *recordTap) Read(p []byte) (int, error) {
	n, err := t.src.Read(p)
	t.ended = t.ended || err != nil && (n == 0 || !errors.Is(err, io.EOF))
	if t.rec != nil {
		t.buf.Next(int(t.rec.Offset - t.start))
		t.start = t.rec.Offset
		t.buf.Write(p[:n])
	}
	return n, err
}

// record returns the bytes of the record that ends at offset end.
func (t *recordTap) record(end int64) []byte {
	if t.rec == nil {
		return nil
	}
	return t.buf.Bytes()[t.rec.Offset-t.start : end-t.start]
}
