package node

import (
	"context"
	"errors"
	"time"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/resp"
)

// Options configure an embedded node. The zero value is a throwaway node on a free loopback port.
type Options struct {
	// Dir is the data directory, which is created if necessary. If it is empty, the node uses a temporary
	// directory without save points or an AOF, and removes it when it stops.
	Dir string
	// Config holds directives in redis.conf syntax. Relative paths are resolved against Dir.
	Config string
	// Logger receives the messages that pass the loglevel directive. If it is nil, they are discarded.
	Logger *zap.Logger
}

// Instance is a node that runs inside the calling process. It is safe for concurrent use.
type Instance struct {
	node      *node
	kill      context.CancelFunc
	shutdowns chan chan<- error // requests, each with a channel for its failure
	done      chan struct{}
	err       error // written before done is closed
}

// StartNode starts a node and returns once it has loaded its data. ctx bounds only the start.
func StartNode(ctx context.Context, o Options) (*Instance, error) {
	dir, err := openDataDir(o.Dir)
	if err != nil {
		return nil, err
	}
	return startInstance(ctx, o, dir, false)
}

// startInstance takes ownership of dir.
func startInstance(ctx context.Context, o Options, dir dataDir, clustered bool) (*Instance, error) {
	n, err := newEmbedded(o, dir, clustered)
	if err != nil {
		return nil, errors.Join(err, dir.release())
	}
	stop := context.AfterFunc(ctx, func() { n.endLoad(ctx.Err()) })
	err = n.Start()
	if !stop() {
		err = ctx.Err()
	}
	if err != nil {
		n.Stop()
		return nil, errors.Join(err, dir.release())
	}
	lifetime, kill := context.WithCancel(context.Background())
	in := &Instance{node: n, kill: kill, shutdowns: make(chan chan<- error), done: make(chan struct{})}
	go func() {
		defer close(in.done)
		in.err = errors.Join(in.run(lifetime.Done()), dir.release())
	}()
	return in, nil
}

var errFatal = errors.New("the node stopped after a fatal error; Options.Logger receives the cause")

// run owns the node's lifecycle, so that a shutdown never starts on a stopped node.
func (in *Instance) run(kill <-chan struct{}) error {
	n := in.node
	defer n.Stop()
	for {
		select {
		case failed := <-in.shutdowns:
			n.beginShutdown("Shutdown requested by the host program...", n.cfg.Now().ShutdownOnSigterm.Options(),
				func(err resp.Error) { failed <- err })
		case code := <-n.Over():
			if code == 0 {
				return nil
			}
			n.interrupt()
			return errFatal
		case <-kill:
			n.interrupt()
			return nil
		}
	}
}

// interrupt ends running scripts and any graceful shutdown. Both use the store, which Stop frees.
func (n *node) interrupt() {
	isolateData(n.source, n.shard, errEnding)
	n.disp.EndScripts()
	n.saver.Close()
	for n.ending.underWay() {
		n.ending.mu.Lock()
		n.ending.abortLocked()
		n.ending.mu.Unlock()
		select {
		case code := <-n.Over():
			if code == 0 {
				return
			}
		case <-time.After(5 * time.Millisecond):
		}
	}
}

// Addr returns the address for clients: host:port of the TCP port, or else of the TLS port, or else the
// path of the Unix socket.
func (in *Instance) Addr() string { return clientAddr(in.node.cfg.Now()) }

// Shutdown stops the node as SIGTERM does, waiting for replicas and saving its data.
//
// If ctx ends first, Shutdown returns its error and the shutdown continues. If the data cannot be saved,
// Shutdown returns an error and the node keeps serving. In both cases, Close forces it to stop.
func (in *Instance) Shutdown(ctx context.Context) error {
	failed := make(chan error, 1)
	select {
	case in.shutdowns <- failed:
	case <-in.done:
		return in.err
	}
	select {
	case <-in.done:
		return in.err
	case err := <-failed:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Close stops the node without a snapshot or a handover, and waits until its resources are released.
// It returns the error that stopped the node, if any, and may be called more than once.
func (in *Instance) Close() error {
	if in.node.ending.underWay() { // Shutdown may be draining the endpoint for up to shutdown-timeout
		in.node.ending.cancelDrain()
	}
	in.kill()
	<-in.done
	return in.err
}

// Done is closed once the node has stopped, including after a SHUTDOWN command or a fatal error.
func (in *Instance) Done() <-chan struct{} { return in.done }
