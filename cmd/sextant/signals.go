package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"
)

// surviveClosedOutput makes a write to a closed pipe fail instead of ending the process. Unlike signal.Ignore, it has no effect on
// child processes.
func surviveClosedOutput() { signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) }

// untilInterrupted returns a context that ends at the first SIGINT, SIGTERM or SIGHUP, so that a command can undo its change.
// A second SIGINT or SIGTERM ends the process. A hangup never does, because a closing terminal sends several. A hangup that the
// process ignored at its start, as under nohup, stays ignored.
func untilInterrupted(parent context.Context) (_ context.Context, stop func()) {
	ctx, release := signal.NotifyContext(parent, os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, release)
	if signal.Ignored(syscall.SIGHUP) {
		return ctx, release
	}
	ctx, releaseHangup := signal.NotifyContext(ctx, syscall.SIGHUP)
	return ctx, func() {
		releaseHangup()
		release()
	}
}
