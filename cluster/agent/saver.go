package agent

import (
	"fmt"
	"path/filepath"
	"time"

	"github.com/sextantdb/sextant/cluster/core"
)

// syncWithin is the delay before lazily saved state is synced. A power failure may lose it until then.
const syncWithin = time.Second

// saver writes the state file, one save at a time. While run runs, it owns the file.
type saver struct {
	file     *stateFile
	stats    *counters
	requests chan *core.Save // capacity 1; the loop sends the next one after the result
	results  chan saveResult
	done     chan struct{} // closed when run has closed the file
}

type saveResult struct {
	tok uint64
	err error
}

func newSaver(file *stateFile, stats *counters) *saver {
	// An error of a background sync can follow a result that the loop has not taken yet.
	return &saver{file: file, stats: stats, requests: make(chan *core.Save, 1), results: make(chan saveResult, 2), done: make(chan struct{})}
}

// run returns after the first error, or when requests is closed.
func (s *saver) run() {
	defer close(s.done)
	defer s.file.close()
	var syncDue <-chan time.Time
	for {
		var err error
		select {
		case save, ok := <-s.requests:
			if !ok {
				return
			}
			err = s.write(save)
		case <-syncDue:
			syncDue = nil
			s.file.syncAside()
		case err = <-s.file.aside:
			s.file.aside = nil
			if err != nil {
				err = fmt.Errorf("cluster configuration file %s: %w", s.file.path, err)
			}
		}
		if err != nil {
			s.results <- saveResult{err: err}
			for range s.requests { // keeps the file's lock until the agent has stopped serving
			}
			return
		}
		if s.file.lagging && syncDue == nil {
			syncDue = time.After(syncWithin)
		}
	}
}

func (s *saver) write(save *core.Save) error {
	began := time.Now()
	err := s.file.watch.Do(filepath.Dir(s.file.path), func() error { return s.file.save(save) })
	s.stats.saveMaxUsec.Max(time.Since(began).Microseconds())
	s.stats.saves.Inc()
	if err == nil {
		s.results <- saveResult{tok: save.Tok}
	}
	return err
}

// close waits for the save in progress and releases the file.
func (s *saver) close() {
	close(s.requests)
	<-s.done
}
