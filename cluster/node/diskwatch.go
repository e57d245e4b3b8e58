package node

import (
	"os"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/datadir"
	"github.com/sextantdb/sextant/cluster/node/internal/diskspace"
	"github.com/sextantdb/sextant/cluster/node/internal/logging"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/persist"
)

const (
	diskCheckEvery = time.Second
	diskWarnEvery  = 10 * time.Minute
)

// diskWatch fits the AOF to the disk, and warns of a disk that is too small for the data files. It has its own goroutine, because a disk can hang.
type diskWatch struct {
	warning atomic.Pointer[[]health.Finding] // written by run
}

func (w *diskWatch) findings() []health.Finding {
	if found := w.warning.Load(); found != nil {
		return *found
	}
	return nil
}

// run also calls checkFiles at each check.
func (w *diskWatch) run(quit <-chan struct{}, log *logging.Log, config func() *config.Values, data *store.Store, files *persist.Manager,
	checkFiles func(),
) {
	var forecast diskspace.Forecast
	var logged time.Time
	for ticks := time.Tick(diskCheckEvery); ; {
		checkFiles()
		if sample, err := sampleDisk(config(), data, files); err == nil { // the next write reports a broken disk
			found := forecast.Observe(sample)
			w.warning.Store(&found)
			files.AOF.LimitSize(forecast.AOFLimit())
			if len(found) > 0 && time.Since(logged) >= diskWarnEvery {
				logged = time.Now()
				log.Warn("The disk is too small: {problem}. {advice}", zap.String("problem", found[0].Summary), zap.String("advice", found[0].Advice))
			}
		}
		select {
		case <-quit:
			return
		case <-ticks:
		}
	}
}

func sampleDisk(v *config.Values, data *store.Store, files *persist.Manager) (s diskspace.Sample, err error) {
	aof := files.AOF.Info()
	s = diskspace.Sample{
		Data:     data.UsedBytes() + data.CompressionStats().SavedBytes,
		Snapshot: aof.RewriteInProgress || files.Saving() || files.Loader.Progress().Loading, Loaded: files.Loader.Last().Keys,
		Saves: len(v.Save) > 0, AppendOnly: aof.Enabled,
		AOF: aof.CurrentSize, AOFBase: aof.BaseSize, RewritePercentage: v.AutoAOFRewritePercentage,
	}
	if !s.Saves && !s.AppendOnly {
		return s, nil
	}
	if file, err := os.Stat(v.Path(v.DBFilename)); err == nil {
		s.RDB = file.Size()
	}
	s.Free, err = datadir.FreeBytes(v.Dir)
	return s, err
}
