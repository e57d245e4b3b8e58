package dispatch

import "github.com/sextantdb/sextant/resp/channel"

// throttleEvents stops reading from the client whose request has filled a queue of events. Background work and woken clients are
// not throttled.
func (w *worker) throttleEvents() {
	if w.request.argv == nil || w.waker.Rerunning() || w.client.w != w || w.client.conn == nil {
		return
	}
	if await := w.d.events.Congested(); await != nil {
		if release := (face{w.client.conn}).Throttle(); release != nil {
			await(release)
		}
	}
}

// hears reports whether a message for an audience is delivered to the client.
func (c *client) hears(a channel.Audience) bool {
	return a == channel.Everyone || (a == channel.EndpointClients) == c.hook().ForClient()
}
