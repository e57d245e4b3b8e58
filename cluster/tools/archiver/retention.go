package archiver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/sextantdb/sextant/cluster/tools/archive"
)

// retentionHorizon goes by the earlier of two clocks, so that one wrong clock cannot delete the archive's history.
func retentionHorizon(head archive.Tick, now time.Time, keepFor time.Duration) archive.Tick {
	return archive.TickBefore(min(head, archive.TickBefore(now)).End().Add(-keepFor))
}

// prune applies the retention to the log that ends with head, and marks the damaged ones among bases.
func (k *baseKeeper) prune(ctx context.Context, bases []archive.Base, head *archive.Header) error {
	if k.keepFor == 0 {
		return nil
	}
	for i := range bases {
		damage, checked := k.checked[bases[i].At.Path]
		bases[i].Damage, bases[i].Intact = damage, checked && damage == nil
	}
	k.timeIncomplete(bases)
	err := k.log.Prune(ctx, bases, retentionHorizon(head.Tick, time.Now(), k.keepFor), head.Seq)
	known := k.checked
	k.checked = map[string]error{}
	for i := range bases {
		if b := &bases[i]; b.Intact {
			k.checked[b.At.Path] = nil
		} else if b.Damage != nil {
			k.checked[b.At.Path] = b.Damage
			if known[b.At.Path] == nil {
				k.events.Add(fmt.Sprintf("warning: the base %s is damaged, so the one before it is kept: %v", b.At.Path, b.Damage))
			}
		}
	}
	if err != nil {
		return fmt.Errorf("deleting old files: %w", err)
	}
	return nil
}

// timeIncomplete sets Base.IncompleteFor, unless that is already longer.
func (k *baseKeeper) timeIncomplete(bases []archive.Base) {
	known, now := k.incomplete, time.Now()
	k.incomplete = map[string]time.Time{}
	for i := range bases {
		if b := &bases[i]; b.Incomplete() {
			k.incomplete[b.At.Path] = cmp.Or(known[b.At.Path], now)
			b.IncompleteFor = max(b.IncompleteFor, now.Sub(k.incomplete[b.At.Path]))
		}
	}
}

func lacksSpace(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// makeRoom applies the retention at once if a write has failed for lack of space, and then adds the operator's options to the
// failure. It ends a base in progress, and leaves the archive of another cluster alone.
func (k *baseKeeper) makeRoom(ctx context.Context, failure error) error {
	if !lacksSpace(failure) {
		return failure
	}
	head, err := k.log.Head(ctx)
	if k.keepFor == 0 || err != nil || head.Cluster != k.source.ClusterID() {
		return fmt.Errorf("%w; add space, or limit the archive with --keep-for", failure)
	}
	k.stop()
	bases, err := k.log.Bases(ctx)
	for i := range bases {
		bases[i].IncompleteFor = archive.WritingGrace // no archiver can finish a base on a full disk
	}
	if err == nil {
		err = k.prune(ctx, bases, &head)
	}
	if err != nil {
		k.events.Add(err.Error())
	}
	return fmt.Errorf("%w; if this repeats, add space or start the archiver with a shorter --keep-for", failure)
}
