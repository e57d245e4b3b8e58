//go:build integration

package main

import (
	"bytes"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// slowOperator confirms after a delay.
type slowOperator time.Duration

func (d slowOperator) Read(p []byte) (int, error) {
	time.Sleep(time.Duration(d))
	return copy(p, "yes\n"), io.EOF
}

func TestReadingThePlanDoesNotCountTowardsTheTimeout(t *testing.T) {
	t.Parallel()
	const timeout = 10 * time.Second
	nodes := ours(t, 3)
	argv := []string{"sextant", "cluster", "create", "--timeout", timeout.String()}
	for _, n := range nodes {
		n.MustRetry("CONFIG", "SET", "timeout", "5") // the servers close idle connections meanwhile
		argv = append(argv, n.Addr())
	}
	var out bytes.Buffer
	code := run(argv, &terminal{in: slowOperator(timeout), out: &out, err: &out, asks: true})
	assert.Zero(t, code, out.String())
}
