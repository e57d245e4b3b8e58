package search

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"

	"github.com/sextantdb/sextant/cluster/atomicfile"
	"github.com/sextantdb/sextant/cluster/search/ft"
	"github.com/sextantdb/sextant/store/disk"
)

// The graph cache keeps the links of each index's HNSW fields in a file, because finding them again takes many times as long as
// loading the keys. A file is never needed, and is not synced. There is at most one for each index, and a temporary one while it is
// written. It is smaller than the index, and is deleted with it or when a build cannot use it.

// graphFileName matches the digest of a definition, with or without the suffix of a temporary file.
var graphFileName = regexp.MustCompile(`^[0-9a-f]{32}(\.temp)?$`)

// FilesChanged must follow a save. A node keeps graphs only if it has data files.
func (s *Service) FilesChanged() { signal(s.indexer.graphsDue) }

// keepGraphs does all I/O of the cache.
func (s *Service) keepGraphs() {
	n := s.indexer
	for {
		select {
		case <-n.graphsDue:
		case <-s.ctx.Done():
			return
		}
		loading := s.deps.Loading()
		set := n.current.Load()
		dir, saves := s.deps.GraphDir()
		if !loading && !s.deps.Loading() { // a load may bring a definition back
			s.reportGraphs(pruneGraphs(dir, set))
		}
		for _, x := range set.fed {
			path := filepath.Join(dir, x.def.Digest)
			if x.awaitsGraphs.Swap(false) {
				s.reportGraphs(s.loadGraphs(x, path))
			} else if saves && x.unsaved.Load() && set.byDigest[x.def.Digest] == x {
				s.reportGraphs(saveGraphs(s.ctx, x, path))
			}
		}
	}
}

func (s *Service) reportGraphs(err error) {
	if err != nil && s.ctx.Err() == nil && !errors.Is(err, errRedefined) && !errors.Is(err, ft.ErrGraphThawed) {
		s.deps.GraphFailed(err)
	}
}

// pruneGraphs deletes the files of other definitions, and what a crash has left.
func pruneGraphs(dir string, set *indexSet) (err error) {
	entries, unreadable := os.ReadDir(dir)
	if unreadable != nil {
		return nil // it does not exist, or saveGraphs reports it
	}
	for _, e := range entries {
		if graphFileName.MatchString(e.Name()) && set.byDigest[e.Name()] == nil {
			err = cmp.Or(err, os.Remove(filepath.Join(dir, e.Name())))
		}
	}
	_ = os.Remove(dir) // fails unless it is empty
	return err
}

// loadGraphs lets the worker link its vectors, with the help of the file if that is usable.
func (s *Service) loadGraphs(x *index, path string) error {
	used, _ := x.Memory()
	content, err := readUpTo(path, used/2)
	var saved ft.SavedGraphs
	if err == nil && content != nil {
		saved, err = x.DecodeGraphs(content)
	}
	x.queue.push(task{run: func() { x.RestoreGraphs(saved) }})
	if saved != nil || errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if !x.isRetired() {
		_ = os.Remove(path) // the next save replaces it in any case
	}
	if err != nil {
		return fmt.Errorf("reading %s: %w", path, err)
	}
	return nil
}

// readUpTo returns nil if the file is larger than limit.
func readUpTo(path string, limit int64) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil || info.Size() > limit {
		return nil, err
	}
	content := make([]byte, info.Size())
	_, err = io.ReadFull(file, content)
	return content, err
}

func saveGraphs(ctx context.Context, x *index, path string) error {
	frozen := make(chan bool, 1)
	x.queue.push(task{run: func() {
		due := x.Unsaved()
		if due {
			x.FreezeGraphs()
		}
		frozen <- due
	}})
	if err := x.queue.drain(ctx); err != nil || !<-frozen {
		return err
	}
	defer x.queue.push(task{run: x.ThawGraphs})
	if err := writeGraphs(ctx, x, path); err != nil {
		return fmt.Errorf("writing %s: %w", path, err)
	}
	return nil
}

// writeGraphs makes the file private, because it has the names of keys.
func writeGraphs(ctx context.Context, x *index, path string) error {
	if err := os.Mkdir(filepath.Dir(path), 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	target := atomicfile.Target{FS: disk.OS{}, Path: path, Temp: path + ".temp", Unsynced: true}
	_ = os.Remove(target.Temp) // a crash may have left it
	return atomicfile.Write(target, atomicfile.CreatePrivate, func(file *os.File) error {
		defer context.AfterFunc(ctx, func() { _ = file.Close() })() // a shutdown does not wait for the rest
		w := bufio.NewWriterSize(file, 64<<10)
		return cmp.Or(x.WriteGraphs(w), w.Flush())
	})
}
