package api

import "context"

// indexPart is one node's part of a search index.
type indexPart struct {
	keyName
	Documents int64 `json:"documents"`
	Bytes     int64 `json:"bytes"`
	Failures  int64 `json:"failures"`
	Percent   int64 `json:"percent"`
}

// indexes asks only the primaries, because a replica repeats the part of its primary.
func (s *server) indexes(ctx context.Context, user credentials, _ none) ([]nodeResult[[]indexPart], error) {
	return gather(ctx, s, user, s.primaries(), func(c *conn, _ member) ([]indexPart, error) {
		reply, err := c.do("FT._STATUS")
		parts := []indexPart{}
		for _, e := range reply.Elems {
			parts = append(parts, indexPart{
				keyName: nameOf(field(e, "name").Str), Documents: field(e, "documents").Int, Bytes: field(e, "bytes").Int,
				Failures: field(e, "failures").Int, Percent: field(e, "percent").Int,
			})
		}
		return parts, err
	}), nil
}
