package standbyctl

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/recovery/standby"
	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/archiver"
	"github.com/sextantdb/sextant/cluster/tools/backup"
	"github.com/sextantdb/sextant/cluster/tools/feed"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/cluster/tools/standbyclient"
	"github.com/sextantdb/sextant/resp"
)

// rejoin makes a former source a standby. It keeps its data if the log has all its writes, and otherwise saves them first.
func (f *standbyFollower) rejoin(ctx context.Context, s *session.Session, c *session.Cluster) error {
	seal, err := f.log.FindSeal(ctx, f.role.Generation, f.log.Last.Seq)
	if err != nil {
		return err
	}
	if seal.Final != f.role.Epoch && f.saved != f.role {
		if diverged, err := f.saveDiverged(ctx, s, c, &seal); err != nil {
			return fmt.Errorf("saving the writes that only this cluster has: %w", err)
		} else if diverged {
			f.saved = f.role
		}
	}
	if f.saved == f.role {
		return f.replaceData(ctx, s, c, 0)
	}
	f.events.Add("the archive has all writes of this cluster, so it follows without a copy")
	return f.swapRole(ctx, c, f.role.Join(standbyclient.PositionAfter(&seal)))
}

var errDiverged = errors.New("the cluster has written after the seal")

// saveDiverged stores a backup of the cluster, unless it has not written after the seal. If the nodes still have those writes,
// it also stores them as commands.
func (f *standbyFollower) saveDiverged(ctx context.Context, s *session.Session, c *session.Cluster, seal *archive.Header) (diverged bool, _ error) {
	info, err := c.Entry.Info(ctx, "INFO", "archive")
	if err != nil {
		return false, err
	}
	var from, to feed.Position
	err = &feed.GapError{Reason: "the seal or the feed no longer exists"}
	if info[health.FieldArchiveID] == f.role.Archive && json.Unmarshal(seal.Position, &from) == nil {
		if to, err = archiver.DrainWrites(ctx, f.cluster, c, f.role); err == nil {
			err = eachEffect(ctx, f.cluster.Feed(), from, to.Tick, func(*feed.Effect) error { return errDiverged })
		}
	}
	isGap := func(err error) bool { return errors.As(err, new(*feed.GapError)) }
	if !errors.Is(err, errDiverged) && !isGap(err) {
		return false, err
	}
	// Before the first file: with a wrong or missing key, it would not be encrypted like the archive.
	if err := f.verify(ctx, s, 0); err != nil {
		return false, err
	}
	at, listing := f.log.NewDiverged(time.Now()), err
	w, err := archive.Create(ctx, at)
	if err != nil {
		return false, err
	}
	var count int
	w.Cluster = f.role.Cluster
	if !isGap(listing) {
		err = w.StoreWrites(ctx, func(out io.Writer) error {
			count, listing = writeEffects(ctx, f.cluster.Feed(), from, to.Tick, out)
			if isGap(listing) {
				return nil
			}
			return listing
		})
	}
	if err == nil {
		_, _, err = backup.Take(ctx, s, c, w, backup.BackupOptions{Wait: backup.UndoWait, SkipUsers: f.options.SkipUsers})
	}
	s.Disconnect()
	if err == nil { // another follower may have finished first, and begun to replace the data
		var p standby.Progress
		if p, err = standbyclient.ReadProgress(ctx, c.Entry); err == nil && p.Role != f.role {
			err = standby.ErrRoleChanged
		}
	}
	if err != nil {
		w.Discard(ctx)
		return false, err
	}
	if listing == nil {
		f.events.Add(fmt.Sprintf("saved a backup of this cluster, and %d writes that the archive lacks, in %s", count, at.Path))
	} else {
		f.events.Add(fmt.Sprintf("saved a backup of this cluster in %s; the number of writes that the archive lacks is unknown", at.Path))
		f.warn("only that backup has all of those writes: " + listing.Error())
	}
	return true, nil
}

// eachEffect reads the commands of a feed up to a tick.
func eachEffect(ctx context.Context, c feed.Cluster, at feed.Position, last feed.Tick, visit func(*feed.Effect) error) error {
	reader, err := feed.Open(ctx, c, at)
	if err != nil {
		return err
	}
	defer reader.Close()
	for err == nil && at.Tick < last {
		at, err = reader.Next(ctx, func(e *feed.Effect) error {
			if e.Kind == feed.KeyGroups {
				return nil
			}
			return visit(e)
		})
	}
	return err
}

// writeEffects writes them in the format of an append-only file.
func writeEffects(ctx context.Context, c feed.Cluster, from feed.Position, last feed.Tick, to io.Writer) (count int, _ error) {
	out, db := bufio.NewWriter(to), -1
	err := eachEffect(ctx, c, from, last, func(e *feed.Effect) error {
		count++
		if e.DB != db {
			db = e.DB
			_, _ = out.Write(resp.AppendCommandStrings(nil, session.SelectCommand(db)...)) // out retains the error
		}
		_, err := out.Write(e.Raw)
		return err
	})
	return count, cmp.Or(out.Flush(), err)
}
