package watch

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/sentinel"
)

// primary is a server that says it is a primary, and nothing more. It ends when stop is called.
func primary(t *testing.T) (port int, stop func()) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	conns := make(chan net.Conn, 16)
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				close(conns)
				return
			}
			conns <- c
			go func() {
				in := bufio.NewScanner(c)
				for in.Scan() {
					switch in.Text() {
					case "PING":
						_, _ = fmt.Fprint(c, "+PONG\r\n")
					case "INFO":
						info := "run_id:1\r\nrole:master\r\n"
						_, _ = fmt.Fprintf(c, "$%d\r\n%s\r\n", len(info), info)
					case "CLIENT", "PUBLISH", "SUBSCRIBE":
						_, _ = fmt.Fprint(c, "+OK\r\n")
					}
				}
			}()
		}
	}()
	stop = func() {
		_ = l.Close()
		for c := range conns {
			_ = c.Close()
		}
	}
	return l.Addr().(*net.TCPAddr).Port, stop
}

// options are those of a Watcher whose events come over a channel.
func options(events chan string, lines ...string) Options {
	o := Options{
		ID: strings.Repeat("a", 40), Port: 1,
		Now:         func() sentinel.Millis { return sentinel.Millis(time.Now().UnixMilli()) },
		Save:        func([]sentinel.Statement) error { return nil },
		Publish:     func(channel, _ string) { events <- channel },
		Log:         func(sentinel.Level, string) {},
		LogLevel:    func() string { return "notice" },
		SetLogLevel: func(string) bool { return true },
		Exit:        func(int) {},
	}
	for _, line := range lines {
		o.Statements = append(o.Statements, strings.Fields(line))
	}
	return o
}

func await(t *testing.T, events <-chan string, want string) {
	t.Helper()
	limit := time.After(time.Minute)
	for {
		select {
		case e := <-events:
			if e == want {
				return
			}
		case <-limit:
			t.Fatalf("no %s", want)
		}
	}
}

// A primary is watched over real connections; when it goes, subscribers and the script hear of it.
func TestAPrimaryThatGoesIsTold(t *testing.T) {
	port, stop := primary(t)
	dir := t.TempDir()
	script, told := filepath.Join(dir, "script"), filepath.Join(dir, "told")
	require.NoError(t, os.WriteFile(script, []byte("#!/bin/sh\necho \"$@\" >> "+told+"\n"), 0o700))
	events := make(chan string, 100)
	w, wrong := New(options(events, "monitor m 127.0.0.1 "+strconv.Itoa(port)+" 1", "down-after-milliseconds m 300", "notification-script m "+script))
	require.Nil(t, wrong)
	w.look(func(m *sentinel.Machine, _ sentinel.Millis) { // by default, a stall of 2 s suspends failure detection for 30 s
		require.Empty(t, m.SetTimes([]string{"tilt-trigger", "60000"}))
	})
	require.NoError(t, w.Start())
	defer w.Stop()
	await(t, events, "+monitor")
	require.Eventually(t, func() (well bool) {
		w.look(func(m *sentinel.Machine, now sentinel.Millis) { well = m.Infos(now, "m")[0].Text != "" })
		return well
	}, time.Minute, time.Millisecond)
	stop()
	await(t, events, "+sdown")
	await(t, events, "+odown")
	require.Eventually(t, func() bool {
		text, _ := os.ReadFile(told)
		return strings.Contains(string(text), "+sdown master m 127.0.0.1 "+strconv.Itoa(port)+"\n") && strings.Contains(string(text), "+odown")
	}, time.Minute, 5*time.Millisecond)
	require.Eventually(t, func() (none bool) {
		w.look(func(m *sentinel.Machine, now sentinel.Millis) { none = len(m.PendingScripts(now)) == 0 })
		return none
	}, time.Minute, time.Millisecond)
}

func TestAScriptThatRunsTooLongIsEnded(t *testing.T) {
	script := filepath.Join(t.TempDir(), "script")
	require.NoError(t, os.WriteFile(script, []byte("#!/bin/sh\nexec sleep 1000\n"), 0o700))
	events := make(chan string, 100)
	w, wrong := New(options(events, "monitor m 127.0.0.1 1 1", "notification-script m "+script))
	require.Nil(t, wrong)
	w.look(func(m *sentinel.Machine, _ sentinel.Millis) {
		require.Empty(t, m.SetTimes([]string{"script-max-runtime", "10"}))
	})
	require.NoError(t, w.Start())
	defer w.Stop()
	await(t, events, "-script-timeout")
	require.Eventually(t, func() (again bool) {
		w.look(func(m *sentinel.Machine, now sentinel.Millis) { again = m.RunningScripts() == 0 })
		return again
	}, time.Minute, time.Millisecond, "it was killed, and waits for its next try")
}

// As in Redis, a Sentinel that cannot save its state warns and still monitors.
func TestAFileThatCannotBeWritten(t *testing.T) {
	port, stop := primary(t)
	stop()
	events := make(chan string, 1000)
	o := options(events, "monitor m 127.0.0.1 "+strconv.Itoa(port)+" 1", "down-after-milliseconds m 100")
	o.Log = func(_ sentinel.Level, text string) { events <- text }
	full := errors.New("no space left")
	o.Save = func([]sentinel.Statement) error { return full }
	w, wrong := New(o)
	require.Nil(t, wrong)
	require.NoError(t, w.Start())
	await(t, events, "WARNING: Sentinel was not able to save the new configuration on disk!!!: no space left")
	await(t, events, "+sdown")
	w.Stop()
	w.Stop()
}

func TestNamesAreLookedUpBeside(t *testing.T) {
	r := resolver{lookupIP: net.DefaultResolver.LookupNetIP}
	require.Eventually(t, func() bool { return r.lookup("localhost") == "127.0.0.1" }, time.Minute, time.Millisecond)
	begin := time.Now()
	require.Empty(t, r.lookup("nowhere.invalid"))
	require.Less(t, time.Since(begin), 10*firstPatience)
}

// slowLookup resolves every name to the loopback address after a delay.
func slowLookup(delay time.Duration) lookupFunc {
	return func(ctx context.Context, _, _ string) ([]netip.Addr, error) {
		select {
		case <-time.After(delay):
			return []netip.Addr{netip.MustParseAddr("127.0.0.1")}, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func TestSlowLookupsFinishAndDelayTheMachineOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, began := resolver{lookupIP: slowLookup(20 * time.Second)}, time.Now()
		for _, host := range []string{"a", "b", "a", "c"} {
			require.Empty(t, r.lookup(host))
		}
		require.Equal(t, firstPatience, time.Since(began))
		lookupWait(r.firstLookup("c")).Prepare(nil, func() bool { return false })
		require.Equal(t, "127.0.0.1", r.lookup("c"))
	})
}

func TestPrimaryIsNotDownDuringItsFirstLookup(t *testing.T) {
	port, stop := primary(t)
	defer stop()
	events := make(chan string, 100)
	o := options(events, "resolve-hostnames yes", fmt.Sprintf("monitor m primary.test %d 1", port), "down-after-milliseconds m 1000")
	w, wrong := newWatcher(o, slowLookup(2*time.Second))
	require.Nil(t, wrong)
	require.NoError(t, w.Start())
	defer w.Stop()
	<-w.resolver.firstLookup("primary.test")
	for len(events) > 0 {
		require.NotEqual(t, "+sdown", <-events)
	}
}
