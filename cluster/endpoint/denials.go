package endpoint

import "github.com/sextantdb/sextant/resp/dispatch"

// LogDenials records the calls that the client's permissions have refused in a handler. The records precede the handler's reply.
func (c *Client) LogDenials(calls []dispatch.DeniedCall) {
	if c.conn == nil || len(calls) == 0 {
		return
	}
	c.loop.events.Post(func() {
		for _, call := range calls {
			c.conn.entry.LogDenial(call)
		}
	})
}
