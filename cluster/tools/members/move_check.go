package members

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/cluster/membership/capacity"
	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

// moveCheck is the outcome of checkMoves.
type moveCheck struct {
	warnings []string
	// jobs divides the slots of each batch, by index, into atomic migration jobs. A batch without an entry is one job.
	jobs map[int][]slot.Set
}

// split returns the jobs for batches, and for each job the step of its batch.
func (c moveCheck) split(batches []manage.Transfers, batchSteps []string) (jobs []manage.Transfers, steps []string) {
	for i, b := range batches {
		parts := c.jobs[i]
		if parts == nil {
			parts = []slot.Set{b.Slots}
		}
		for _, b.Slots = range parts {
			jobs, steps = append(jobs, b), append(steps, batchSteps[i])
		}
	}
	return jobs, steps
}

// checkMoves fails unless each target has the databases and the memory for all the batches that it receives. It changes nothing.
func (o MoveOptions) checkMoves(ctx context.Context, c *session.Cluster, batches []manage.Transfers) (moveCheck, error) {
	check := moveCheck{jobs: map[int][]slot.Set{}}
	var targets []string
	for i := range batches {
		b := &batches[i]
		if err := checkSlotDatabases(ctx, c.Remotes[b.From], c.Remotes[b.To], &b.Slots); err != nil && session.ErrorCode(err) != resp.NoPerm {
			return check, session.Errorf("Nothing was changed.", "%s", session.Explain(err))
		}
		if !slices.Contains(targets, b.To) {
			targets = append(targets, b.To)
		}
	}
	for _, id := range targets {
		switch err := o.checkRoom(ctx, c, id, batches, &check); {
		case session.ErrorCode(err) == resp.NoPerm:
			check.warnings = append(check.warnings, fmt.Sprintf("the memory of %s is not checked: %v", c.Remotes[id].Addr, err))
		case err != nil:
			return check, err
		}
	}
	return check, nil
}

// checkMoveCommands fails unless each source allows an atomic migration, or the key-by-key move that replaces it.
func (o MoveOptions) checkMoveCommands(ctx context.Context, c *session.Cluster, batches []manage.Transfers) error {
	checked := map[string]bool{}
	for i := range batches {
		from := batches[i].From
		if checked[from] {
			continue
		}
		checked[from] = true
		source := []*session.Remote{c.Remotes[from]}
		if !o.KeyByKey {
			if err := session.RequireCommands(ctx, source, "cluster|migrateslots", "cluster|getslotmigrations"); err == nil {
				continue
			} else if o.Rate > 0 {
				return err
			}
		}
		var moving slot.Set
		for j := range batches {
			if batches[j].From == from {
				moving.Union(&batches[j].Slots)
			}
		}
		commands := []string{"cluster|setslot"}
		if contents, _ := source[0].ContentsOf(ctx, &moving); len(contents) > 0 { // the move reports a failure
			commands = append(commands, "cluster|getkeysinslot", "migrate")
		}
		if err := session.RequireCommands(ctx, source, commands...); err != nil {
			return err
		}
	}
	return nil
}

// checkSlotDatabases fails if slots have keys in a database that the target lacks.
func checkSlotDatabases(ctx context.Context, from, to *session.Remote, slots *slot.Set) error {
	if err := session.CheckDatabasesFit(ctx, from, to); session.ErrorCode(err) != "ERR" {
		return err
	}
	contents, err := from.ContentsOf(ctx, slots)
	if err != nil {
		return err
	}
	var dbs []int
	for _, c := range contents {
		dbs = append(dbs, c.Dbs...)
	}
	slices.Sort(dbs)
	return to.CheckDatabases(ctx, slices.Compact(dbs)...)
}

// checkRoom checks the memory of one target. Memory that the target frees as a source of other batches does not count, because it
// deletes those keys in the background.
func (o MoveOptions) checkRoom(ctx context.Context, c *session.Cluster, id string, batches []manage.Transfers, check *moveCheck) error {
	target := c.Remotes[id]
	info, err := target.ReadInfo(ctx)
	memory := info.Memory()
	if err != nil || memory.Max == 0 {
		return err
	}
	compresses, replicaAdvice := c.ShardCompresses(ctx, id, info)
	var need int64
	var oversized error
	shrinks := false // the keys may need less memory on the target, and only the nodes can tell how much
	jobs := map[int][]slot.Set{}
	var incoming []incomingBatch
	for i := range batches {
		b := &batches[i]
		if b.To != id {
			continue
		}
		source, err := c.Remotes[b.From].ReadInfo(ctx)
		if err != nil {
			return err
		}
		sizes, err := c.Remotes[b.From].SlotSizes(ctx, source, &b.Slots)
		if err != nil {
			return err
		}
		growth := 1.0
		if !compresses {
			growth += float64(max(source.Number("compression_saved_bytes"), 0)) / float64(max(source.DataBytes(), 1))
		}
		for s := range b.Slots.All {
			sizes[s] *= growth
		}
		shrinks = shrinks || compresses && (!source.Compresses() || source["compression_scan_in_progress"] == "1")
		before := memory
		before.Used += need
		need += int64(sizes.Sum(&b.Slots))
		if job, found, _ := findExport(ctx, c.Remotes[b.From], b); found && job.running() { // the move joins it
			need -= job.int("bytes_done")
			continue
		}
		incoming = append(incoming, incomingBatch{i, b, source, sizes, growth})
		jobs[i] = capacity.Split(&b.Slots, func(s slot.Slot) int64 { return int64(sizes[s]) }, memory.JobBytes())
		oversized = cmp.Or(oversized, checkJobs(target.Addr, before, jobs[i], sizes))
	}
	memory.Used += info.BacklogGrowth(need)
	if need > memory.Free() {
		if err := o.checkProtectedRoom(ctx, c, target, info, incoming, check); !errors.Is(err, session.ErrUnmeasured) {
			return err
		}
	}
	room := memory.MigrationRoom()
	if info.CacheDatabases() != "" {
		room = memory.MixedRoom(info.DataBytes())
	}
	if need > room && shrinks && memory.Evictable == 0 && !o.KeyByKey {
		check.warnings = append(check.warnings, fmt.Sprintf("the keys fit on %s only if they compress from %s to %s; it refuses a job that does not fit", target.Addr, session.Megabytes(need), session.Megabytes(room)))
		return nil
	} else if need > room {
		advice := "Raise its maxmemory, or move fewer slots to it." + replicaAdvice
		if info.CacheDatabases() != "" {
			advice += " This assumes that none of the incoming keys is in a cache database; if many are, add --ignore-capacity."
		} else if memory.Evictable > 0 {
			advice += " A move may evict half of the keys that the target's policy can evict; --ignore-capacity lets it evict more."
		}
		err := session.Shortage(target.Addr, need, room, advice)
		if !o.IgnoreCapacity {
			return err
		}
		check.warnings = append(check.warnings, err.Error())
	}
	if oversized != nil && !o.KeyByKey {
		if !o.IgnoreCapacity {
			return oversized
		}
		check.warnings = append(check.warnings, oversized.Error())
	}
	if evicted := memory.Evicts(need); need > 0 && evicted > 0 {
		check.warnings = append(check.warnings, fmt.Sprintf("%s will evict about %s of its %s of keys to make room", target.Addr, session.Megabytes(evicted), session.Megabytes(info.DataBytes())))
		for i, parts := range jobs {
			check.jobs[i] = parts
		}
	}
	return nil
}

// checkJobs fails if one of jobs, run in order, makes the target evict before the handoff. Only a single slot can be that large.
func checkJobs(addr string, target capacity.Node, jobs []slot.Set, sizes *manage.SlotLoads) error {
	for i := range jobs {
		size := int64(sizes.Sum(&jobs[i]))
		if room := target.JobRoom(); size > room {
			largest := slices.MaxFunc(slices.Collect(jobs[i].All), func(a, b slot.Slot) int { return cmp.Compare(sizes[a], sizes[b]) })
			return session.Errorf("Nothing was changed. Raise its maxmemory, or add --ignore-capacity to accept that the evicted keys are lost if the move fails.",
				"OOM: %s would evict its own keys during the copy of slot %d, which takes about %s; %s fit without eviction",
				addr, largest, session.Megabytes(size), session.Megabytes(room))
		}
		target.Used += size
	}
	return nil
}
