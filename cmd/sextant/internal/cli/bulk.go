package cli

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"time"

	"github.com/sextantdb/sextant/resp"
)

// Scan prints the keys that match pattern, one per line.
func (s *Session) Scan(ctx context.Context, pattern string, count int) error {
	for cursor := "0"; ; {
		argv := []string{"SCAN", cursor, "COUNT", strconv.Itoa(count)}
		if pattern != "" {
			argv = append(argv, "MATCH", pattern)
		}
		page, err := s.roundTrip(ctx, argv)
		switch {
		case err != nil:
			return err
		case page.Err() != nil:
			return fmt.Errorf("SCAN error: %w", page.Err())
		case len(page.Elems) != 2:
			return errors.New("SCAN error: the reply is not a cursor and a list of keys")
		}
		var lines []byte
		for _, key := range page.Elems[1].Elems {
			if s.opts.Style.Format == Standard {
				lines = appendQuoted(lines, key.Str)
			} else {
				lines = append(lines, key.Str...)
			}
			lines = append(lines, '\n')
		}
		if cursor = page.Elems[0].Text(); cursor == "0" {
			return s.write(lines)
		}
		if err := errors.Join(s.write(lines), s.pause(ctx)); err != nil {
			return err
		}
	}
}

// Pipe streams the requests in input to the server, and returns the number of error replies.
// After the end of the input it waits at most timeout for each reply; 0 means no limit.
func (s *Session) Pipe(ctx context.Context, input io.Reader, timeout time.Duration) (failed int, _ error) {
	if err := s.connect(ctx); err != nil {
		return 0, err
	}
	defer s.Close()

	// The reply to a final ECHO of a random marker ends the transfer.
	conn, marker := s.conn, rand.Text()
	sent := make(chan error, 1)
	go func() {
		trailer := resp.AppendCommandStrings([]byte("\r\n"), "ECHO", marker)
		_, err := io.Copy(conn.Conn(), input)
		if err == nil {
			_, err = conn.Conn().Write(trailer)
		}
		sent <- err
		wait := timeout
		if err != nil {
			wait = time.Second // long enough to read the error with which the server closed the connection
		}
		if wait > 0 {
			conn.SetIOTimeout(wait)
			_ = conn.Conn().SetReadDeadline(time.Now().Add(wait)) // for the read in progress
		}
	}()

	replies := 0
	summarize := func() { fmt.Fprintf(s.out, "errors: %d, replies: %d\n", failed, replies) }
	for {
		reply, err := s.receive(ctx)
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			if err := <-sent; err != nil {
				return failed, ioError(err)
			}
			fmt.Fprintln(s.out, pipeSent)
			fmt.Fprintf(s.errOut, "No replies for %d seconds: exiting.\n", int(timeout.Seconds()))
			failed++
			summarize()
			return failed, nil
		case err != nil:
			return failed, ioError(err)
		case reply.Err() != nil:
			fmt.Fprintln(s.errOut, reply.Err())
			failed++
			if needsLogin(reply) { // the server will refuse the marker too
				return failed, nil
			}
		case reply.Kind == resp.KindBulk && string(reply.Str) == marker:
			fmt.Fprintln(s.out, pipeSent+"\nLast reply received from server.")
			summarize()
			return failed, nil
		}
		replies++
	}
}

const pipeSent = "All data transferred. Waiting for the last reply..."
