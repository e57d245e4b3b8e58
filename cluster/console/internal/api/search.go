package api

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
)

const (
	searchPageSize  = 20
	searchTimeoutMs = 3000 // less than queryTimeout, so that the nodes stop first
	maxResultFields = 12
	hitPreviewBytes = 16 << 10 // see previewFields
)

type searchRequest struct {
	Index   []byte `json:"index"`
	Query   string `json:"query"`
	Dialect int64  `json:"dialect"` // 0 for the server's default
	Offset  int64  `json:"offset"`
}

type indexField struct {
	Name    string `json:"name"`
	Source  string `json:"source"` // the hash field or the JSONPath
	Type    string `json:"type"`
	Options string `json:"options"`
}

type indexDetails struct {
	KeyType      string       `json:"key_type"`
	Prefixes     string       `json:"prefixes"`
	Filter       string       `json:"filter"`
	Fields       []indexField `json:"fields"`
	Documents    int64        `json:"documents"`
	Failures     int64        `json:"failures"`
	LastError    string       `json:"last_error"`
	LastErrorKey keyName      `json:"last_error_key"`
}

// askIndex sends a command to one primary, which asks the other shards.
func (s *server) askIndex(ctx context.Context, user credentials, argv ...string) (resp.Value, error) {
	for _, m := range s.primaries() {
		if m.Health == healthNames[topology.Online] {
			return visit(ctx, s, user, m, func(c *conn) (resp.Value, error) { return c.do(argv...) })
		}
	}
	return resp.Value{}, statusError{http.StatusBadGateway, "no primary is online"}
}

func (s *server) index(ctx context.Context, user credentials, in searchRequest) (indexDetails, error) {
	info, err := s.askIndex(ctx, user, "FT.INFO", string(in.Index))
	definition, failures := field(info, "index_definition"), field(info, "Index Errors")
	d := indexDetails{
		KeyType: field(definition, "key_type").Text(), Prefixes: words(field(definition, "prefixes").Elems), Filter: abbreviate(field(definition, "filter").Str),
		Fields: []indexField{}, Documents: field(info, "num_docs").Int, Failures: field(failures, "indexing failures").Int,
		LastError: abbreviate(field(failures, "last indexing error").Str), LastErrorKey: nameOf(field(failures, "last indexing error key").Str),
	}
	const optionsFrom = 6 // after the pairs identifier, attribute and type
	for _, a := range field(info, "attributes").Elems {
		options := slices.Clone(a.Elems[min(optionsFrom, len(a.Elems)):])
		for i := range options {
			options[i].Str = []byte(options[i].Text())
		}
		d.Fields = append(d.Fields, indexField{abbreviate(elem(a, 3).Str), abbreviate(elem(a, 1).Str), elem(a, 5).Text(), words(options)})
	}
	return d, err
}

type searchHit struct {
	keyName
	Fields [][]string `json:"fields"`          // pairs of a name and a value
	More   bool       `json:"more"`            // the document may have more fields
	Error  string     `json:"error,omitempty"` // why the fields are missing
}

type searchPage struct {
	Total int64       `json:"total"`
	Hits  []searchHit `json:"hits"`
	Next  int64       `json:"next,omitempty"`
}

// search asks the index only for keys, because FT.SEARCH would return whole documents. It falls back to those if the user may not
// read their parts.
func (s *server) search(ctx context.Context, user credentials, in searchRequest) (searchPage, error) {
	page, err := s.queryIndex(ctx, user, in, false)
	var wg sync.WaitGroup
	var refused atomic.Bool
	for i := range page.Hits {
		wg.Go(func() {
			hit := &page.Hits[i]
			_, _, err := visitOwner(ctx, s, user, 0, hit.Key, func(c *conn) (none, error) { return none{}, hit.loadFields(c) })
			if errorCode(err) == "NOPERM" {
				refused.Store(true)
			} else if err != nil {
				hit.Error = err.Error()
			}
		})
	}
	wg.Wait()
	if refused.Load() {
		return s.queryIndex(ctx, user, in, true)
	}
	return page, err
}

func (s *server) queryIndex(ctx context.Context, user credentials, in searchRequest, withContent bool) (searchPage, error) {
	argv := []string{"FT.SEARCH", string(in.Index), in.Query, "LIMIT", decimal(in.Offset), decimal(searchPageSize), "TIMEOUT", decimal(searchTimeoutMs)}
	elemsPerHit := 2
	if !withContent {
		argv, elemsPerHit = append(argv, "NOCONTENT"), 1
	}
	if in.Dialect != 0 {
		argv = append(argv, "DIALECT", decimal(in.Dialect))
	}
	reply, err := s.askIndex(ctx, user, argv...)
	page := searchPage{Total: elem(reply, 0).Int, Hits: []searchHit{}}
	for i := 1; i < len(reply.Elems); i += elemsPerHit {
		hit := searchHit{keyName: nameOf(reply.Elems[i].Str)}
		if withContent {
			hit.setFields(elem(reply, i+1).Texts())
		}
		page.Hits = append(page.Hits, hit)
	}
	if next := in.Offset + searchPageSize; next < page.Total {
		page.Next = next
	}
	return page, err
}

// setFields keeps the first pairs of a name and a value.
func (hit *searchHit) setFields(items []string) {
	shown := min(len(items), 2*maxResultFields)
	hit.Fields, hit.More = cells(items[:shown], 2), len(items) > shown
}

// loadFields reads the first fields of a hash, or the first members of a JSON document, which the node abbreviates.
func (hit *searchHit) loadFields(c *conn) error {
	c.keepEvictionOrder()
	key := string(hit.Key)
	kind, err := c.do("TYPE", key)
	switch {
	case err != nil:
		return err
	case kind.Text() == "none":
		return errNoKey
	case kind.Text() == jsonType:
		items, err := c.do("JSON.DEBUG", "ITEMS", key, "0", decimal(maxResultFields))
		hit.setFields(items.Texts())
		return err
	}
	names, next, err := scanFields(c, key, "", pageSize)
	if err != nil {
		return err
	}
	slices.Sort(names) // so that similar documents show the same fields
	hit.More = next != "" || len(names) > maxResultFields
	hit.Fields, err = previewFields(c, key, names[:min(len(names), maxResultFields)], hitPreviewBytes)
	return err
}
