package live

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
)

// node is the far end of a Source.
type node struct {
	net.Conn
	closed chan struct{}
}

func (n node) send(text string) {
	_, _ = io.WriteString(n, text) // the tests check whether the feed has hung up
	synctest.Wait()
}

func (n node) isClosed() bool {
	synctest.Wait()
	select {
	case <-n.closed:
		return true
	default:
		return false
	}
}

// start returns a feed with one source, and the nodes that it connects to. With answers, they answer PING.
func start(t *testing.T, limit time.Duration, answers, full bool) (*Feed, <-chan node) {
	nodes := make(chan node, 100)
	dial := func(context.Context) (net.Conn, string, error) {
		near, far := net.Pipe()
		n := node{far, make(chan struct{})}
		go func() {
			defer close(n.closed)
			for in := bufio.NewScanner(far); in.Scan(); {
				if in.Text() == "PING" && answers {
					_, _ = io.WriteString(far, "+PONG\r\n")
				}
			}
		}()
		nodes <- n
		return near, "node", nil
	}
	handle := func(f *Feed, _ string, parts []Part) { f.Add(Line{Text: string(parts[0].Data)}) }
	var feeds Feeds
	id, err := feeds.Start("ada", []Source{{Name: "It", Dial: dial, Command: []string{"MONITOR"}, Handle: handle, Full: full}}, limit)
	require.NoError(t, err)
	require.Nil(t, feeds.Find("bob", id))
	t.Cleanup(feeds.StopAll)
	synctest.Wait()
	return feeds.Find("ada", id), nodes
}

func TestASlowPageLosesLinesAndThenItsFeed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, nodes := start(t, 0, true, false)
		n := <-nodes
		n.send("+OK\r\n" + strings.Repeat("+line\r\n", maxLines+6) + "+newest\r\n")
		time.Sleep(idleTimeout - 1)
		b := f.Read()
		require.Equal(t, []int{maxLines, 7}, []int{len(b.Lines), int(b.Dropped)})
		require.Equal(t, "newest", b.Lines[maxLines-1].Text)
		time.Sleep(idleTimeout - 1)
		require.False(t, n.isClosed())
		time.Sleep(time.Nanosecond)
		require.True(t, n.isClosed())
	})
}

func TestAFeedEndsAtItsLimitOrARefusal(t *testing.T) {
	for reply, want := range map[string]string{"+OK": "time limit", "-NOPERM no monitor": "It: NOPERM no monitor"} {
		synctest.Test(t, func(t *testing.T) {
			f, nodes := start(t, 5*time.Second, true, false)
			n := <-nodes
			n.send(reply + "\r\n")
			time.Sleep(5 * time.Second)
			require.True(t, n.isClosed())
			require.Contains(t, f.Read().Ended, want)
			require.Empty(t, nodes, "it does not try again")
		})
	}
}

func TestAFeedReconnectsAndMarksTheGap(t *testing.T) {
	for cause, fail := range map[string]func(node){
		"EOF":              func(n node) { _ = n.Close() },
		errSilent.Error():  func(node) {},
		errMoved.Error():   func(n node) { n.send("*3\r\n$12\r\nsunsubscribe\r\n$1\r\nc\r\n:0\r\n") },
		errLagging.Error(): func(n node) { n.send("+" + strings.Repeat("x", minBacklog)) },
	} {
		synctest.Test(t, func(t *testing.T) {
			f, nodes := start(t, 0, false, false)
			first := <-nodes
			first.send("+OK\r\n")
			time.Sleep(3 * pingInterval / 2)
			fail(first)
			second := <-nodes
			synctest.Wait()
			second.send("+OK\r\n+line\r\n")
			b := f.Read()
			require.True(t, first.isClosed() && len(b.Lines) == 1 && len(b.Gaps) == 2, "%v", b)
			require.Contains(t, b.Gaps[0].Text, cause)
			require.Contains(t, b.Gaps[1].Text, "continues")
		})
	}
}

func TestAFullNodeIsLeftAloneAfterALongLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, nodes := start(t, 0, true, true)
		n := <-nodes
		n.send("+OK\r\n" + strings.Repeat("+line\r\n", maxFullFrame))
		require.False(t, n.isClosed())
		n.send("+" + strings.Repeat("x", 2*maxFullFrame))
		time.Sleep(4 * retryPause)
		require.True(t, n.isClosed() && len(nodes) == 0)
		require.Contains(t, f.Read().Gaps[0].Text, "no longer shown")
	})
}

func TestFeedsAreLimited(t *testing.T) {
	var feeds Feeds
	for range maxFeeds {
		_, err := feeds.Start("ada", nil, 0)
		require.NoError(t, err)
	}
	_, err := feeds.Start("ada", nil, 0)
	require.ErrorIs(t, err, ErrTooMany)
	feeds.StopAll()
	_, err = feeds.Start("ada", nil, 0)
	require.NoError(t, err)
}

func TestAFrequentNameSurvivesRareOnes(t *testing.T) {
	var counts tally
	for i := range 10 * maxTallied {
		counts.add(fmt.Sprint(i))
		if i >= 5*maxTallied && i%100 == 0 {
			counts.add("late")
		}
	}
	require.LessOrEqual(t, len(counts), maxTallied)
	require.Equal(t, "late", counts.top()[0].Name)
}

func TestLongPartsAreCut(t *testing.T) {
	long := strings.Repeat("x", 1<<20)
	in := bufio.NewReaderSize(strings.NewReader(string(resp.AppendCommandStrings(nil, "message", "", long))+"+"+long+"\r\n"), 2*maxPartBytes)
	parts, err := readFrame(in)
	require.NoError(t, err)
	require.Equal(t, []Part{whole("message"), whole(""), {Data: []byte(long[:maxPartBytes]), Size: len(long)}}, parts)
	parts, err = readFrame(in)
	require.NoError(t, err)
	require.Equal(t, []Part{{Data: []byte(long[:maxPartBytes]), Size: len(long)}}, parts)
}

func whole(text string) Part { return Part{Data: []byte(text), Size: len(text)} }

func monitorCall(t *testing.T, args ...string) Call {
	line := []byte(`+1.5 [2 [::1]:3]`)
	for _, arg := range args {
		line = resp.AppendQuoted(append(line, ' '), []byte(arg))
	}
	parts, err := readFrame(bufio.NewReader(iotest.OneByteReader(strings.NewReader(string(line) + "\r\n"))))
	require.NoError(t, err)
	call, ok := ParseCall(parts)
	require.True(t, ok)
	return call
}

func TestALongCallKeepsItsKeysInBoundedMemory(t *testing.T) {
	long := strings.Repeat("\xff\"", maxPartBytes)
	args := monitorCall(t, "mset", "a", long, "b", long).Args
	require.Equal(t, []Part{whole("b"), {Data: []byte(long[:maxLateArgBytes]), Size: len(long)}}, args[3:])
	require.Equal(t, 7, monitorCall(t, make([]string, maxLineArgs+7)...).Omitted)
}

func FuzzFrames(f *testing.F) {
	f.Add("*2\r\n$1\r\na\r\n:1\r\n")
	f.Add("+a\" \"\\\xff\x9a\a] \"")
	f.Fuzz(func(t *testing.T, text string) {
		if parts, err := readFrame(bufio.NewReader(strings.NewReader(text))); err == nil {
			ParseCall(parts)
		}
		text = text[:min(len(text), maxPartBytes)]
		require.Equal(t, Call{Ms: 1500, DB: "2", Client: "[::1]:3", Args: []Part{whole("set"), whole(text)}}, monitorCall(t, "set", text))
	})
}
