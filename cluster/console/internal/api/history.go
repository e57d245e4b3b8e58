package api

import (
	"context"
	"strconv"
	"strings"
)

type historyRequest struct {
	Since map[string]float64 `json:"since"` // by node id, the time of the last sample that the page has
}

// sample has the figures of one row of INFO history.
type sample map[string]float64

// history returns the samples that each node keeps of itself.
func (s *server) history(ctx context.Context, user credentials, in historyRequest) ([]nodeResult[[]sample], error) {
	return gather(polling(ctx), s, user, s.members(), func(c *conn, m member) ([]sample, error) {
		reply, err := c.do("INFO", "history")
		samples := []sample{}
		for line := range strings.SplitSeq(reply.Text(), "\r\n") {
			_, row, _ := strings.Cut(line, ":")
			figures := sample{}
			for name, text := range parseFields(row, ",", "=") {
				figures[name], _ = strconv.ParseFloat(text, 64) // the node writes only numbers
			}
			if figures["time"] > in.Since[m.ID] {
				samples = append(samples, figures)
			}
		}
		return samples, err
	}), nil
}
