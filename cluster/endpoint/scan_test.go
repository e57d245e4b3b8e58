package endpoint

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
)

var sampleReplies = []string{
	"+OK\r\n", "$-1\r\n", "*-1\r\n", "*0\r\n", "$0\r\n\r\n", "$4\r\n\r\n\r\n\r\n", "^MOVED 1 id\r\n", "=7\r\ntxt:abc\r\n",
	"*3\r\n*0\r\n*2\r\n:1\r\n_\r\n$1\r\na\r\n", "%2\r\n+a\r\n~1\r\n,1.5\r\n#t\r\n(1\r\n", "|1\r\n+a\r\n+b\r\n:1\r\n", "*1\r\n|1\r\n+a\r\n+b\r\n:1\r\n",
	">2\r\n$10\r\ninvalidate\r\n_\r\n", "!3\r\nERR\r\n",
}

// scanInSteps returns the length of the first value when in arrives step bytes at a time, or -1.
func scanInSteps(in []byte, step int) int {
	var s replyScanner
	for at, end := 0, 0; end < len(in); {
		end = min(end+step, len(in))
		n, complete, err := s.scan(in[at:end])
		at += n
		if err != nil {
			break
		}
		if complete {
			return at
		}
	}
	return -1
}

func TestScannerFindsTheEndAtAnySplit(t *testing.T) {
	for _, reply := range sampleReplies {
		for step := 1; step <= len(reply)+5; step++ {
			require.Equal(t, len(reply), scanInSteps([]byte(reply+":9\r\n"), step), "%q in steps of %d", reply, step)
		}
	}
}

func TestScannerRefusesMalformedReplies(t *testing.T) {
	for _, reply := range []string{"\n", "?1\r\n", "$x\r\n", "*-2\r\n", "*99999999999999999999\r\n"} {
		_, _, err := new(replyScanner).scan([]byte(reply))
		require.ErrorIs(t, err, errMalformedReply, "%q", reply)
	}
}

// FuzzReplyScanner checks that splitting the input changes nothing, and that the scanner delimits what resp.Writer writes.
func FuzzReplyScanner(f *testing.F) {
	for _, reply := range sampleReplies {
		f.Add([]byte(reply), uint8(1))
	}
	f.Fuzz(func(t *testing.T, in []byte, step uint8) {
		require.Equal(t, scanInSteps(in, len(in)), scanInSteps(in, int(step)+1))
		if v, err := resp.NewReader(bytes.NewReader(in), resp.ReadLimits{}).ReadValue(); err == nil {
			out := resp.NewWriter(nil, resp.RESP3)
			v.AppendTo(out)
			require.Equal(t, out.Len(), scanInSteps(out.Bytes(), int(step)+1))
		}
	})
}

func FuzzWords(f *testing.F) {
	f.Add([]byte("MSET  $1\r\n 0123456789ab"))
	f.Fuzz(func(t *testing.T, text []byte) {
		argv := bytes.Split(append(text, 'x'), []byte(" "))
		require.Equal(t, argv, new(loop).words(resp.AppendCommand(nil, argv...)))
	})
}
