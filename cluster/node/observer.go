package node

import (
	"time"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/resp/observe"
)

// observer feeds command statistics, the slow log and the latency monitor.
type observer struct{ f *front }

func (o observer) Called(worker int, c *command.Ctx, ns int64) {
	f := o.f
	id := c.Cmd.ID()
	f.commands.Shard(worker).Took(id, ns, c.Err != "")
	if c.Err != "" && !c.ErrCounted {
		f.commands.CountError(c.Err.Code(), c.Cmd.Group == command.Scripting)
	}
	us := ns / 1000
	if c.Cmd.Flags&command.SkipSlowlog == 0 && f.slowlog.Slow(us) {
		logCommand(f.slowlog, c, us)
	}
	if f.largeReplies.Slow(int64(c.ReplyBytes)) || f.largeRequests.Slow(observe.MaxRequestBytes(c.Argv)) {
		o.large(c)
	}
	if f.workload.Active() {
		f.workload.Record(c, ns)
	}
	if ns < 1e6 { // the latency monitor counts whole milliseconds
		return
	}
	event := observe.EventCommand
	if c.Cmd.Flags&command.Fast != 0 {
		event = observe.EventFastCommand
	}
	o.Worked(event, ns)
}

func (o observer) Ran(worker int, cmd *command.Command, calls, ns int64) {
	o.f.commands.Shard(worker).Ran(cmd.ID(), calls, ns)
}

func (o observer) Failed(worker int, cmd *command.Command, err resp.Error) {
	o.f.commands.Shard(worker).Failed(cmd.ID())
	o.f.commands.CountError(err.Code(), false)
}

func (o observer) Worked(event string, ns int64) {
	if ms := ns / 1e6; o.f.latency.Spike(ms) {
		o.f.latency.Note(event, time.Now().Unix(), ms)
	}
}

// large logs a client's call if its request or reply reaches the threshold.
func (o observer) large(c *command.Ctx) {
	if c.Cmd.Flags&command.SkipSlowlog != 0 || c.InScript || c.Conn == nil {
		return
	}
	if size := observe.RequestBytes(c.Argv); o.f.largeRequests.Slow(size) {
		logCommand(o.f.largeRequests, c, size)
	}
	if size := int64(c.ReplyBytes); o.f.largeReplies.Slow(size) {
		logCommand(o.f.largeReplies, c, size)
	}
}

func logCommand(log *observe.Slowlog, c *command.Ctx, amount int64) {
	addr := ""
	if c.Conn != nil {
		addr = c.Conn.Addr()
	}
	log.Add(time.Now().Unix(), amount, c.Argv, addr, dispatch.ClientName(c))
}

func (o observer) Rejected(worker int, cmd *command.Command, err resp.Error) {
	if cmd != nil {
		o.f.commands.Shard(worker).Rejected(cmd.ID())
	}
	o.f.commands.CountError(err.Code(), false)
}
