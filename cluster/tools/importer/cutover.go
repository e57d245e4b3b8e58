package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sextantdb/sextant/cluster/tools/backup"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

// cutoverRoundTrips is how many the pause needs at least, half of them to the source and half to the target.
const cutoverRoundTrips = 8

// cutover pauses writes on the source and completes the target. On success the source stays paused, so that a client that has not
// switched yet cannot make a write that the target would miss. Rechecks continue for the first recheckFor of the pause.
func (im *importer) cutover(ctx context.Context, shards []ShardStatus, recheckFor time.Duration) (Imported, error) {
	s := &session.Session{Options: im.Source}
	defer s.Disconnect()
	for _, shard := range shards {
		if _, err := s.Resolve(ctx, shard.Addr); err != nil {
			return Imported{}, err
		}
	}
	primaries := slices.Clone(s.Remotes)
	replicas, err := im.sources[0].promotableReplicas(ctx, s, primaries[0]) // a source under Sentinel has one shard
	if err != nil {
		return Imported{}, err
	}
	_, targets := im.target.Primaries()
	distance := session.MeasureDistance(ctx, slices.Concat(primaries, targets), cutoverRoundTrips)
	// A rehearsal leaves little to do during the pause, and finds most failures without one.
	rehearsal, cancel := context.WithTimeout(ctx, max(session.ReplyTimeout, im.MaxPause))
	defer cancel()
	if _, err := backup.ReleaseSharedLibraries(rehearsal, im.target, nil, true); err != nil { // complete loads those of the source
		return Imported{}, err
	}
	if _, err := im.complete(rehearsal, primaries); err != nil {
		return Imported{}, err
	}
	began := time.Now()
	im.setPauseDeadline(new(began.Add(recheckFor)))
	paused, cancel := context.WithTimeout(ctx, im.MaxPause)
	defer cancel()
	shards, err = im.fence(paused, primaries, replicas)
	if err == nil {
		pauseMs := float64(time.Since(began).Microseconds()) / 1000
		return Imported{PauseMs: pauseMs, PausedUntil: began.Add(im.Hold).UTC(), Shards: shards, Replicas: addrsOf(replicas)}, nil
	}
	im.setPauseDeadline(nil) // not after a success, when a difference could no longer be repaired
	if session.Expired(paused) {
		if distance.Needed() > im.MaxPause*3/4 {
			err = fmt.Errorf("%w (%w)", distance, err)
		}
		err = fmt.Errorf("it did not finish within the --max-pause of %v: %w", im.MaxPause, err)
	}
	all := slices.Concat(primaries, replicas)
	if err := session.OnAll(all, func(_ int, r *session.Remote) error { return r.Do(context.WithoutCancel(ctx), "CLIENT", "UNPAUSE") }); err != nil {
		im.report(ImportStatus{Event: fmt.Sprintf("the source may still be paused; run CLIENT UNPAUSE on %s: %v", strings.Join(addrsOf(all), ", "), err)})
	}
	return Imported{}, err
}

// fence starts with a pause that expires by itself, and extends it only once the target is complete. The replicas are paused in
// between, so that they have had the time to apply the last writes, and one that hangs cannot prolong the primaries' pause.
func (im *importer) fence(ctx context.Context, primaries, replicas []*session.Remote) ([]ShardStatus, error) {
	if err := pauseWrites(ctx, primaries, im.MaxPause); err != nil {
		return nil, err
	}
	before, err := im.complete(ctx, primaries)
	if err != nil {
		return nil, err
	}
	for _, rs := range [][]*session.Remote{replicas, primaries} {
		if err := pauseWrites(ctx, rs, im.Hold); err != nil {
			return nil, err
		}
	}
	after, err := im.complete(ctx, primaries)
	if err != nil {
		return nil, err
	}
	if !slices.EqualFunc(before, after, func(a, b ShardStatus) bool { return a.Commands == b.Commands }) {
		return nil, errors.New("the source accepted writes during the pause")
	}
	return after, nil
}

func pauseWrites(ctx context.Context, rs []*session.Remote, length time.Duration) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	return session.OnAll(rs, func(_ int, r *session.Remote) error {
		// Await the reply past the deadline, so that CLIENT UNPAUSE cannot overtake this command on a new connection.
		return r.Do(context.WithoutCancel(ctx), "CLIENT", "PAUSE", strconv.FormatInt(length.Milliseconds(), 10), "WRITE")
	})
}

// complete returns when the target's primaries and healthy replicas have all that the sources had at the call. It fails if too many
// keys are altered, which a write just before the pause can cause too.
func (im *importer) complete(ctx context.Context, sources []*session.Remote) ([]ShardStatus, error) {
	copied := make(chan error, 1)
	go func() { copied <- im.copyLibraries(ctx, sources) }() // the followers have their own connections
	shards := make([]ShardStatus, len(sources))
	err := session.OnAll(sources, func(i int, r *session.Remote) (err error) {
		if shards[i], err = im.followers[i].drain(ctx); err == nil && shards[i].Addr != r.Addr {
			return errors.New("its shard failed over")
		}
		return err
	})
	if err = cmp.Or(<-copied, err, checkAltered(shards, im.MaxAltered)); err != nil {
		return nil, err
	}
	return shards, im.copyIndexes(ctx)
}

func (im *importer) copyLibraries(ctx context.Context, sources []*session.Remote) error {
	libraries, err := mergeLibraries(ctx, sources)
	if err != nil {
		return err
	}
	_, targets := im.target.Primaries()
	return session.OnAll(targets, func(_ int, r *session.Remote) error { return session.SetLibraries(ctx, r, libraries) })
}

// mergeLibraries returns the function libraries of all the nodes.
func mergeLibraries(ctx context.Context, rs []*session.Remote) (map[string]string, error) {
	each := make([]map[string]string, len(rs))
	err := session.OnAll(rs, func(i int, r *session.Remote) (err error) {
		each[i], err = r.Libraries(ctx)
		return err
	})
	all := map[string]string{}
	for i, libraries := range each {
		for name, code := range libraries {
			if other, ok := all[name]; ok && other != code {
				return nil, fmt.Errorf("function library %q differs between %s and another shard", name, rs[i].Addr)
			}
			all[name] = code
		}
	}
	return all, err
}
