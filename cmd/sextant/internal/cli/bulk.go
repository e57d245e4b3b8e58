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

// scanPages passes each page of the keys that match pattern to visit. It pauses after every pagesPerPause pages.
func (s *Session) scanPages(ctx context.Context, pattern string, count, pagesPerPause int, visit func(keys []resp.Value) error) error {
	for cursor, pages := "0", 1; ; pages++ {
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
		cursor = page.Elems[0].Text()
		if err := visit(page.Elems[1].Elems); err != nil || cursor == "0" {
			return err
		}
		if pages%pagesPerPause == 0 && s.pause(ctx) != nil {
			return ctx.Err()
		}
	}
}

// Scan prints the keys that match pattern, one per line.
func (s *Session) Scan(ctx context.Context, pattern string, count int) error {
	return s.scanPages(ctx, pattern, count, 1, func(keys []resp.Value) error {
		var lines []byte
		for _, key := range keys {
			if s.opts.Style.Format == Standard {
				lines = resp.AppendQuoted(lines, key.Str)
			} else {
				lines = append(lines, key.Str...)
			}
			lines = append(lines, '\n')
		}
		return s.write(lines)
	})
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
