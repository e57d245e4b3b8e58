package backup

import (
	"context"

	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/cluster/tools/writer"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

const (
	// A primary's overdraft is its maxmemory divided by overdraftShare, plus loadBuffers for the memory of the load's connection.
	overdraftShare, loadBuffers = 16, 1 << 20
	// minReplayOverdraft is the least overdraft that a node grants to CLIENT IMPORT-STREAM OVERDRAFT.
	minReplayOverdraft = 16 << 20
	// oomScript runs RESTORE on a node that is above maxmemory.
	oomScript = "#!lua flags=allow-oom\nif #KEYS > 0 then return redis.call('RESTORE', KEYS[1], unpack(ARGV)) end"
	// scriptCopies is how many times a value must fit into script-memory-limit.
	scriptCopies = 4
)

// overdraft lets a load fill a cluster as far as clients had filled it. The load's own buffers count toward maxmemory, so a node that
// has nothing to evict refuses its last keys. Those are sent again through oomScript, up to a bound for each primary.
// A nil overdraft repeats nothing. One goroutine owns it.
type overdraft struct {
	left    map[string]int64 // bytes, by the primary's address
	refused []refusedKey
}

type refusedKey struct {
	at      slot.Slot
	command writer.Command
}

// newOverdraft covers the primaries that can take the last keys of contents beyond maxmemory.
func newOverdraft(ctx context.Context, c *session.Cluster, contents *archive.Contents) *overdraft {
	o := &overdraft{left: map[string]int64{}}
	_, rs := c.Primaries()
	for _, r := range rs {
		// The two values of a key in transit must stay in order.
		if info, err := r.ReadInfo(ctx); err == nil && info.Memory().Max > 0 && contents.InTransit == 0 && tryOOMScript(ctx, r) == nil {
			o.left[r.Addr] = info.Memory().Max/overdraftShare + loadBuffers
		}
	}
	return o
}

func tryOOMScript(ctx context.Context, r *session.Remote) error {
	return r.Do(ctx, "EVAL", oomScript, "0")
}

// overdraftRoom returns by how many bytes the keys of contents can exceed the maxmemory of a primary, whose INFO is info, without
// a refusal, once it has nothing to evict.
func overdraftRoom(ctx context.Context, r *session.Remote, info session.Vitals, contents *archive.Contents) int64 {
	limit := info.Memory().Max
	if limit == 0 || contents.InTransit > 0 {
		return 0
	}
	scripts := session.Vitals{"limit": r.Setting(ctx, "script-memory-limit")}.Number("limit")
	if scripts > 0 && contents.Largest > scripts/scriptCopies || tryOOMScript(ctx, r) != nil {
		return 0
	}
	return limit / overdraftShare
}

// guard makes a RESTORE that the primary p refuses with OOM wait for retry. size is the memory of its key.
func (o *overdraft) guard(p *writer.Primary, at slot.Slot, size int64, restore writer.Command) writer.Command {
	handle := restore.Handle
	restore.Handle = func(v resp.Value) error {
		if session.ErrorCode(v.Err()) != "OOM" || o.left[p.Remote.Addr] <= 0 {
			return handle(v)
		}
		o.left[p.Remote.Addr] -= size
		argv := append([]string{"EVAL", oomScript, "1"}, restore.Argv[1:]...)
		o.refused = append(o.refused, refusedKey{at, writer.Command{DB: restore.DB, Argv: argv, Handle: handle}})
		return nil
	}
	return restore
}

// retry queues the refused keys, including those that are refused meanwhile.
func (o *overdraft) retry(ctx context.Context, w *writer.Writer) error {
	for o != nil && len(o.refused) > 0 {
		next := o.refused[0]
		o.refused = o.refused[1:]
		if err := w.Write(ctx, next.at, next.command); err != nil {
			return err
		}
	}
	return nil
}

// overdraftRisk returns why a primary might refuse to take its present keys back, or "".
func overdraftRisk(ctx context.Context, r *session.Remote) string {
	info, err := r.ReadInfo(ctx)
	memory := info.Memory()
	room := memory.Max / overdraftShare
	expansion := info.Number("compression_saved_bytes")
	switch {
	case !info.Compresses() && expansion > 0 && memory.Free() < expansion-memory.Evictable-room:
		return "has value-compression off, and its keys fit only compressed"
	case err != nil || memory.Free() > room+loadBuffers-memory.Evictable:
	case memory.Free()+memory.Evictable < -room:
		return "is far above its maxmemory"
	default:
		if err := tryOOMScript(ctx, r); Unavailable(err) {
			return "is nearly full, and its last keys need the command EVAL and the rule +eval"
		}
	}
	return ""
}

// countFull returns how many primaries refuse writes for lack of memory, once the buffers of their connections are freed.
func countFull(ctx context.Context, c *session.Cluster) (n int) {
	_, rs := c.Primaries()
	for _, r := range rs {
		info, _ := r.ReadInfo(ctx) // the restore is complete in any case
		if memory := info.Memory(); memory.Free() < -memory.Evictable-info.Number("mem_clients_normal") {
			n++
		}
	}
	return n
}
