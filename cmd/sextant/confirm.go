package main

import (
	"bufio"
	"fmt"
	"strings"
	"time"

	"github.com/sextantdb/sextant/cluster/tools/session"
)

// pipedAnswerTimeout bounds the wait for an answer that does not come from a terminal. A script's input may stay open and silent.
const pipedAnswerTimeout = 2 * time.Second

// confirm asks the operator to accept a plan. A pipe may also answer "y", which is what yes(1) writes.
func confirm(t *terminal, question string) error {
	const prompt = " (type 'yes' to accept): "
	answer := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(t.in).ReadString('\n')
		answer <- strings.TrimSpace(line)
	}()
	if t.asks {
		fmt.Fprint(t.err, question+prompt)
		if <-answer != "yes" {
			return session.Errorf("", "the plan was not accepted; nothing was changed")
		}
		return nil
	}
	select {
	case line := <-answer:
		if line == "yes" || line == "y" {
			fmt.Fprintln(t.err, question+prompt+line)
			return nil
		}
	case <-time.After(pipedAnswerTimeout):
	}
	return session.Errorf("Review the plan, then add --yes to accept it.", "confirmation is required, but there is no terminal to ask on; nothing was changed")
}
