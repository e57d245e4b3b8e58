package workload

import (
	"math"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/store/slot"
)

const errTracking resp.Error = "ERR hotkey tracking session already in progress"

// HotKeysCommand returns HOTKEYS.
func (r *Recorder) HotKeysCommand() command.Command {
	const since = "8.6.0"
	sub := func(name, reply, summary string, run func(*command.Ctx)) command.Command {
		return command.Command{Name: name, Since: since, Group: command.Server, Arity: 2, Flags: command.Admin | command.NoScript, Reply: reply,
			Tips: []string{"request_policy:special"}, Doc: command.Doc{Summary: summary, Complexity: "O(1)"}, Run: run,
			Dist: dist.Spec{Place: dist.OnlyShard}}
	}
	get := sub("GET", "nil | [{bulk: int | [bulk | int | [int...]...]}]", "Returns the keys that used the most CPU time or network traffic.", r.hotKeysGet)
	get.Tips = []string{"nondeterministic_output", "request_policy:special", "response_policy:special"}
	get.Dist.Traits = dist.Reports
	help := sub("HELP", "[simple...]", "Lists the subcommands.", hotKeysHelp)
	help.Flags, help.Tips, help.Dist.Place = command.Loading|command.Stale, nil, dist.Entry
	start := sub("START", "OK", "Starts tracking hot keys. METRICS is required.", r.hotKeysStart)
	start.Arity = -2 // as in Redis, the handler reports a missing METRICS
	start.Args = "[metrics=METRICS count:int [CPU] [NET]] [COUNT k:int] [DURATION seconds:int] [SAMPLE ratio:int] [slots=SLOTS count:int slot:int...]"
	return command.Command{Name: "HOTKEYS", Since: since, Group: command.Server, Arity: -2,
		Doc: command.Doc{Summary: "Commands that find the most heavily used keys.", Complexity: "Depends on subcommand"},
		Sub: []command.Command{
			get, help, sub("RESET", "OK", "Discards the results of hot key tracking.", r.hotKeysReset),
			start, sub("STOP", "OK | nil", "Stops tracking hot keys and keeps the results.", r.hotKeysStop),
		}}
}

func hotKeysHelp(c *command.Ctx) {
	c.Help("START METRICS <count> [CPU] [NET] [COUNT <k>] [DURATION <seconds>] [SAMPLE <ratio>] [SLOTS <count> <slot> ...]",
		"    Track the top <k> keys (default: 10) in one of every <ratio> commands (default: 1).",
		"STOP", "    Stop tracking and keep the results.",
		"GET", "    Return the results so far.",
		"RESET", "    Discard the results of a stopped session.")
}

func (r *Recorder) hotKeysStart(c *command.Ctx) {
	o, err := r.parseTracking(c.Argv[2:], r.View == nil || c.Sess.Endpoint())
	switch {
	case err != "":
		c.Fail(err)
	case !r.hot.start(o):
		c.Fail(errTracking)
	default:
		c.Out.OK()
	}
}

func (r *Recorder) parseTracking(args [][]byte, standalone bool) (o trackingOptions, err resp.Error) {
	o = trackingOptions{count: 10, sample: 1}
	if args, err = o.parseMetrics(args); err != "" {
		return o, err
	}
	for len(args) > 0 && err == "" {
		if len(args) < 2 {
			return o, resp.ErrSyntax
		}
		name, arg := args[0], args[1]
		args = args[2:]
		number := func(limit int64, invalid resp.Error) int {
			n, ok := positive(arg, limit)
			if !ok {
				err = invalid
			}
			return n
		}
		switch {
		case command.Is(name, "COUNT"):
			o.count = number(64, "ERR COUNT must be between 1 and 64")
		case command.Is(name, "DURATION"):
			o.seconds = number(1e6, "ERR DURATION must be between 1 and 1000000")
		case command.Is(name, "SAMPLE"):
			o.sample = number(math.MaxInt32, "ERR SAMPLE ratio must be positive")
		case !command.Is(name, "SLOTS"):
			err = resp.ErrSyntax
		case standalone:
			err = "ERR SLOTS parameter cannot be used in non-cluster mode"
		default:
			args, err = o.parseSlots(arg, args, r.ownedSlots())
		}
	}
	return o, err
}

func (o *trackingOptions) parseMetrics(args [][]byte) (rest [][]byte, err resp.Error) {
	if len(args) < 2 || !command.Is(args[0], "METRICS") {
		return nil, "ERR METRICS parameter is required"
	}
	n, ok := positive(args[1], 2)
	if !ok {
		return nil, "ERR METRICS count must be > 0 and <= 2"
	}
	args = args[2:]
	if len(args) < n {
		return nil, "ERR METRICS count does not match number of metric types provided"
	}
	for _, arg := range args[:n] { // Redis skips unknown metrics too
		for name, on := range map[string]*bool{"CPU": &o.cpu, "NET": &o.net} {
			if !command.Is(arg, name) {
				continue
			}
			if *on {
				return nil, resp.Errorf("ERR METRICS %s defined more than once!", name)
			}
			*on = true
		}
	}
	if !o.cpu && !o.net {
		return nil, "ERR METRICS no valid metrics passed. Supported: CPU|NET"
	}
	return args[n:], ""
}

func (o *trackingOptions) parseSlots(count []byte, args [][]byte, owned slot.Set) (rest [][]byte, err resp.Error) {
	n, ok := positive(count, slot.Count)
	switch {
	case o.slots != nil:
		return nil, "ERR SLOTS parameter already specified"
	case !ok:
		return nil, "ERR SLOTS count must be between 1 and 16384"
	case len(args) < n:
		return nil, "ERR not enough slot numbers provided"
	}
	o.slots = new(slot.Set)
	for _, arg := range args[:n] {
		sl, ok := slot.Parse(arg)
		switch {
		case !ok:
			return nil, resp.ErrInvalidSlot
		case !owned.Has(sl):
			return nil, resp.Errorf("ERR slot %d not handled by this node", sl)
		case o.slots.Has(sl):
			return nil, "ERR duplicate slot number"
		}
		o.slots.Add(sl)
	}
	return args[n:], ""
}

func (r *Recorder) hotKeysStop(c *command.Ctx) {
	if !r.hot.stop(r.hot.running.Load()) {
		c.Out.Null()
		return
	}
	c.Out.OK()
}

func (r *Recorder) hotKeysReset(c *command.Ctx) {
	if !r.hot.reset() {
		c.Fail("ERR hotkey tracking session in progress, stop tracking first")
		return
	}
	c.Out.OK()
}

func (r *Recorder) hotKeysGet(c *command.Ctx) {
	s := r.hot.latest()
	if s == nil {
		c.Out.Null()
		return
	}
	slots := r.ownedSlots()
	if s.slots != nil {
		slots = *s.slots
	}
	c.Out.Array(1)
	s.write(c.Out, slots.Ranges())
}

func (s *tracking) write(w *resp.Writer, slots []slot.Range) {
	s.mu.Lock()
	defer s.mu.Unlock()
	end, active := readClocks(), int64(1)
	if s.ended != nil {
		end, active = *s.ended, 0
	}
	mark, fields := w.Defer(), 0
	field := func(name string) { w.BulkString(name); fields++ }
	number := func(present bool, name string, n int64) {
		if present {
			field(name)
			w.Int(n)
		}
	}
	selected := s.slots != nil
	sampled := selected && s.sample > 1
	number(true, "tracking-active", active)
	number(true, "sample-ratio", int64(s.sample))
	field("selected-slots")
	writeRanges(w, slots)
	number(sampled, "sampled-commands-selected-slots-us", s.sampled.nanos.Load()/1000)
	number(selected, "all-commands-selected-slots-us", s.selected.nanos.Load()/1000)
	number(true, "all-commands-all-slots-us", s.all.nanos.Load()/1000)
	number(sampled, "net-bytes-sampled-commands-selected-slots", s.sampled.bytes.Load())
	number(selected, "net-bytes-all-commands-selected-slots", s.selected.bytes.Load())
	number(true, "net-bytes-all-commands-all-slots", s.all.bytes.Load())
	number(true, "collection-start-time-unix-ms", s.began.at.UnixMilli())
	number(true, "collection-duration-ms", end.at.Sub(s.began.at).Milliseconds())
	number(s.cpu, "total-cpu-time-user-ms", (end.user - s.began.user).Milliseconds())
	number(s.cpu, "total-cpu-time-sys-ms", (end.system - s.began.system).Milliseconds())
	number(s.net, "total-net-bytes", s.byNet.total)
	if s.cpu {
		field("by-cpu-time-us")
		writeKeys(w, s.byCPU.top(s.count), 1000)
	}
	if s.net {
		field("by-net-bytes")
		writeKeys(w, s.byNet.top(s.count), 1)
	}
	w.EndMap(mark, fields)
}

func writeRanges(w *resp.Writer, ranges []slot.Range) {
	w.Array(len(ranges))
	for _, r := range ranges {
		w.Array(min(r.Len(), 2))
		w.Int(int64(r.First))
		if r.Len() > 1 {
			w.Int(int64(r.Last))
		}
	}
}

func writeKeys(w *resp.Writer, keys []rankedKey, unit int64) {
	w.Array(2 * len(keys))
	for _, k := range keys {
		w.BulkString(k.key)
		w.Int(k.weight / unit)
	}
}
