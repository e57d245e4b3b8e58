package command

// Throttler is a Conn that can apply backpressure to its client.
type Throttler interface {
	// Throttle stops reading the client's requests until release is called, once, from any goroutine. The running command,
	// transaction or script finishes. It returns nil if the client is already throttled.
	Throttle() (release func())
}
