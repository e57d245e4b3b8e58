package search

import (
	"cmp"
	"errors"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/sextantdb/sextant/cluster/endpoint"
	"github.com/sextantdb/sextant/cluster/search/catalog"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

const (
	parallelDeletes = 64
	// One hold of the stripes ends after this many keys, or this many bytes of indexed fields.
	deleteStep      = 128
	deleteStepBytes = 1 << 20
	// One listing from all shards may take 1/listingShare of the memory for queries, and that of migrating slots as much again.
	listingShare = 8
)

// errDropChanged is not retryable, because a second attempt could delete the documents of another index.
const errDropChanged resp.Error = "ERR The index changed while its documents were being deleted"

var unlink = []byte("UNLINK")

func (c *call) dropIndex() error  { return c.drop("DD", false) }
func (c *call) dropLegacy() error { return c.drop("KEEPDOCS", true) }

// drop deletes the documents first, so that the command can be repeated after a failure. The option inverts deletes.
func (c *call) drop(option string, deletes bool) error {
	switch {
	case len(c.args) == 1 || len(c.args) == 2 && len(c.args[1]) == 0: // redis-py sends an empty word
	case len(c.args) == 2 && command.Is(c.args[1], option):
		deletes = !deletes
	case c.replayed: // an internal option of Redis
		deletes = false
	default:
		return resp.ErrSyntax
	}
	def := c.s.catalog().Find(string(c.args[0]))
	var done *deletion
	if c.host != nil {
		done, _ = c.host.Prepared().(*deletion)
		if done != nil {
			def = done.def // an alias may have moved meanwhile
		}
	}
	if !deletes || def == nil || c.in.DB != 0 {
		return c.define()
	}
	if err := c.require(def.Prefixes, acl.Read|acl.Write); err != nil {
		return err
	}
	if c.txn != nil {
		return c.dropStandalone(def, done)
	}
	if err := c.deleteOnShards(def); errors.Is(err, errRedefined) {
		return errDropChanged
	} else if err != nil {
		return err
	}
	return c.dropDefinition(def)
}

// dropDefinition drops def by its name. It fails if the name now refers to another definition.
func (c *call) dropDefinition(def *catalog.Index) error {
	c.dropping, c.args = def, append([][]byte{[]byte(def.Name)}, c.args[1:]...)
	return c.define()
}

// dropStandalone leaves most documents of a large database to a deletion. The command then runs again, and deletes the rest.
func (c *call) dropStandalone(def *catalog.Index, done *deletion) error {
	if done != nil && done.err != nil {
		return done.err
	} else if c.s.indexer.current.Load().byDigest[def.Digest] == nil {
		return c.dropDefinition(def) // reports that the index is gone or has changed
	}
	// Only a primary can delete in the background.
	inSteps := !c.replayed && c.txn.View() == store.ViewPrimary && !c.s.indexer.isSmall()
	if inSteps && (done == nil || !done.complete) && c.host.Prepare(&deletion{s: c.s, def: def}) {
		return nil
	}
	keys, _, err := c.names(def, question{Op: opKeys})
	if err != nil {
		return err
	}
	for _, key := range keys { // listed in this hold of the stripes, so each is still a document
		if deleteKey(c.host, key) {
			c.host.PropagateAs(unlink, key)
		}
	}
	return c.dropDefinition(def)
}

func deleteKey(host *command.Ctx, key []byte) bool {
	deleted := host.Txn.Delete(key)
	if deleted {
		host.Notify(command.EventGeneric, "del", key)
	}
	return deleted
}

// deleteDocument spares a key that has left the index since it was listed. It also returns the bytes that it examined.
func deleteDocument(host *command.Ctx, def *catalog.Index, key []byte) (deleted bool, examined int) {
	e, found := host.Txn.Lookup(key, store.NoTouch|store.NoStats)
	if found {
		found, examined = def.Includes(key, sourceOf(e, 0))
	}
	return found && deleteKey(host, key), examined
}

// unlinkDocument serves FT._UNLINK, with which an entry node deletes a document on its shard.
func (s *Service) unlinkDocument(host *command.Ctx) {
	key, x := host.Argv[1], s.indexer.current.Load().byDigest[string(host.Argv[2])]
	switch _, found := host.Txn.Lookup(key, store.NoTouch|store.NoStats); {
	case found && x == nil:
		host.Fail(errDropChanged)
		return
	case found && host.Txn.DB() == 0:
		if deleted, _ := deleteDocument(host, x.def, key); deleted {
			host.PropagateAs(unlink, key)
			host.Out.Int(1)
			return
		}
	}
	host.Out.Int(0)
}

// deletion is a command.Preparation that deletes the documents of a standalone server's index in steps.
type deletion struct {
	s   *Service
	def *catalog.Index

	// Set by Prepare. It sets neither if the definition changes or the node stops writing.
	complete bool
	err      error
}

func (d *deletion) Prepare(_ [][]byte, canceled func() bool) {
	c, disp := &call{s: d.s, ctx: d.s.ctx, budget: budget{s: d.s}}, d.s.deps.Writes()
	units, all := disp.NewUnits(), slot.SetOf(slot.Range{Last: slot.Count - 1})
	x := d.s.indexer.current.Load().byDigest[d.def.Digest]
	for x != nil && !d.complete {
		keys, more, err := c.names(d.def, question{Op: opKeys})
		if err != nil {
			if err != errRedefined {
				d.err = err
			}
			return
		}
		for len(keys) > 0 {
			batch, delayed := keys[:min(len(keys), deleteStep)], false
			step := func(host *command.Ctx) {
				delayed = slices.ContainsFunc(batch, func(key []byte) bool { return disp.Delays(d.s.deps.Store.Slot(key), true) })
				if !delayed && !x.isRetired() {
					keys = keys[d.step(host, batch):]
				}
			}
			disp.AwaitBacklog(c.ctx.Done())
			runtime.Gosched()
			if canceled() || x.isRetired() || !units.Run(time.Now().UnixMilli(), 0, &all, step) {
				return
			} else if delayed {
				time.Sleep(time.Millisecond) // Delays has no signal
			}
		}
		// The command would otherwise wait for the queue while it holds the stripes.
		d.complete = !more && x.queue.drain(c.ctx) == nil
	}
}

// step deletes documents until it has examined deleteStepBytes, and returns the number of keys that it has handled.
func (d *deletion) step(host *command.Ctx, keys [][]byte) (n int) {
	host.Effects.Apart = true
	for total := 0; n < len(keys) && total < deleteStepBytes; n++ {
		deleted, examined := deleteDocument(host, d.def, keys[n])
		total += examined
		if deleted {
			host.Effects.Append(0, unlink, keys[n])
		}
	}
	return n
}

func (c *call) deleteOnShards(def *catalog.Index) error {
	for {
		shards := int64(max(c.s.cluster.View().Size, 1))
		keys, more, err := c.names(def, question{Op: opKeys, MaxBytes: c.s.queryLimit() / listingShare / shards})
		if err != nil {
			return err
		}
		var senders sync.WaitGroup
		client, errs := c.s.cluster.Endpoint.NodeClient(), make([]error, parallelDeletes)
		for i := range errs {
			senders.Go(func() {
				for k := i; k < len(keys) && errs[i] == nil; k += len(errs) {
					argv := [][]byte{[]byte(unlinkCommand), keys[k], []byte(def.Digest)}
					reply, err := client.ToSlot(c.ctx, c.s.deps.Store.Slot(keys[k]), endpoint.Call{Argv: argv, AsNode: true, Idempotent: true})
					errs[i] = cmp.Or(err, reply.Err())
				}
			})
		}
		senders.Wait()
		c.budget.release()
		if cmp.Or(errs...) != nil || !more {
			return cmp.Or(errs...)
		}
	}
}
