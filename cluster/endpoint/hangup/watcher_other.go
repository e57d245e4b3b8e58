//go:build !linux

package hangup

// watcher does not exist here, so only the event loop notices a disconnection.
type watcher struct{}

func startWatcher(func(fd int)) *watcher { return nil }
func (*watcher) add(int) bool            { return false }
func (*watcher) close()                  {}
