package command

import "github.com/sextantdb/sextant/resp"

const (
	// maxRepeatedBytes limits what Repeat writes for one request or transaction of a client without an output limit.
	maxRepeatedBytes = 128 << 20
	minElementBytes  = len("$0\r\n\r\n")

	errReplyTooLong resp.Error = "ERR reply is too long"
)

// Repeat calls write count times, for a reply whose size follows an argument and not the stored data (SRANDMEMBER with a
// negative count). begin is Out.Len before the reply's header. Repeat stops at the writer's limit. Without an output limit,
// and in scripts, it replaces a reply above maxRepeatedBytes with an error.
func (c *Ctx) Repeat(begin int, count int64, write func()) {
	if c.Out.Max > 0 && !c.InScript {
		for ; count > 0 && !c.Out.Full(); count-- {
			write()
		}
		return
	}
	for room := maxRepeatedBytes - c.repeated; count > 0 && !c.Out.Full(); count-- {
		if count > int64((room-(c.Out.Len()-begin))/minElementBytes) {
			c.Out.Truncate(begin)
			c.Fail(errReplyTooLong)
			return
		}
		write()
	}
	if !c.InScript { // a script's replies do not accumulate
		c.repeated += c.Out.Len() - begin
	}
}
