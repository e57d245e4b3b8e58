package search

import (
	"cmp"
	"errors"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/sextantdb/sextant/cluster/internal/endpoint"
	"github.com/sextantdb/sextant/cluster/internal/search/catalog"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

const (
	parallelDeletes = 64
	deleteStep      = 128 // keys in one hold of the stripes
)

// errDropChanged is not retryable, because a second attempt could delete the documents of another index.
const errDropChanged resp.Error = "ERR The index or its alias changed while its documents were being deleted"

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
	if def := c.s.catalog().Find(string(c.args[0])); deletes && def != nil && c.in.DB == 0 {
		if !c.permits(def.Prefixes, acl.Read|acl.Write) {
			return resp.ErrNoPermKey
		}
		if c.txn != nil {
			return c.dropStandalone(def)
		}
		if err := c.deleteOnShards(def); errors.Is(err, errRedefined) {
			return errDropChanged
		} else if err != nil {
			return err
		}
		c.args[0] = []byte(def.Name) // an alias may have moved meanwhile
	}
	return c.define()
}

// dropStandalone leaves most documents of a large database to a deletion. The command then runs again, and deletes the rest.
func (c *call) dropStandalone(def *catalog.Index) error {
	done, _ := c.host.Prepared().(*deletion)
	if done != nil && done.err != nil {
		return done.err
	} else if done != nil && done.def.Digest != def.Digest {
		return errDropChanged
	}
	// Only a primary can delete in the background.
	inSteps := !c.replayed && c.txn.View() == store.ViewPrimary && !c.s.indexer.isSmall()
	if inSteps && (done == nil || !done.complete) && c.host.Prepare(&deletion{s: c.s, def: def}) {
		return nil
	}
	keys, err := c.names(def, opKeys)
	if err != nil {
		return err
	}
	for _, key := range keys {
		if deleteDocument(c.host, def, key) {
			c.host.PropagateAs(unlink, key)
		}
	}
	return c.define()
}

// deleteDocument spares a key that has left the index since it was listed.
func deleteDocument(host *command.Ctx, def *catalog.Index, key []byte) bool {
	e, found := host.Txn.Lookup(key, store.NoTouch|store.NoStats)
	if found = found && def.Includes(key, sourceOf(e, 0)) && host.Txn.Delete(key); found {
		host.Notify(command.EventGeneric, "del", key)
	}
	return found
}

// unlinkDocument serves FT._UNLINK, with which an entry node deletes a document on its shard.
func (s *Service) unlinkDocument(host *command.Ctx) {
	key, x := host.Argv[1], s.indexer.current.Load().byDigest[string(host.Argv[2])]
	switch _, found := host.Txn.Lookup(key, store.NoTouch|store.NoStats); {
	case found && x == nil:
		host.Fail(errDropChanged)
	case found && host.Txn.DB() == 0 && deleteDocument(host, x.def, key):
		host.PropagateAs(unlink, key)
		host.Out.Int(1)
	default:
		host.Out.Int(0)
	}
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
		keys, err := c.names(d.def, opKeys)
		if err != nil {
			if err != errRedefined {
				d.err = err
			}
			return
		}
		for batch := range slices.Chunk(keys, deleteStep) {
			delayed := true
			step := func(host *command.Ctx) {
				delayed = slices.ContainsFunc(batch, func(key []byte) bool { return disp.Delays(d.s.deps.Store.Slot(key), true) })
				host.Effects.Apart = true
				for _, key := range batch {
					if !delayed && !x.isRetired() && deleteDocument(host, d.def, key) {
						host.Effects.Append(0, unlink, key)
					}
				}
			}
			for delayed {
				disp.AwaitBacklog(c.ctx.Done())
				if runtime.Gosched(); canceled() || x.isRetired() || !units.Run(time.Now().UnixMilli(), 0, &all, step) {
					return
				} else if delayed {
					time.Sleep(time.Millisecond) // Delays has no signal
				}
			}
		}
		// The command would otherwise wait for the queue while it holds the stripes.
		d.complete = len(keys) < maxListedKeys && x.queue.drain(c.ctx) == nil
	}
}

func (c *call) deleteOnShards(def *catalog.Index) error {
	for {
		keys, err := c.names(def, opKeys)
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
		if c.budget.release(); cmp.Or(errs...) != nil || len(keys) < maxListedKeys {
			return cmp.Or(errs...)
		}
	}
}
