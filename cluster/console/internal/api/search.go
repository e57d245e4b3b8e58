package api

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
)

const (
	searchPageSize   = 20
	searchTimeoutMs  = 3000 // less than queryTimeout, so that the nodes stop first
	maxResultFields  = 12   // unless more are indexed
	maxIndexedFields = 100
	hitPreviewBytes  = 16 << 10 // see previewFields
)

type searchRequest struct {
	Index   []byte `json:"index"`
	Query   string `json:"query"`
	Dialect int64  `json:"dialect"` // 0 for the server's default
	Offset  int64  `json:"offset"`
	// Indexed has the Identifier of each field that the results must show.
	Indexed [][]byte `json:"indexed"`
}

// indexed returns at most maxIndexedFields names.
func (in searchRequest) indexed() (names []string) {
	for _, name := range in.Indexed[:min(len(in.Indexed), maxIndexedFields)] {
		names = append(names, string(name))
	}
	return names
}

type indexField struct {
	Name    string `json:"name"`
	Source  string `json:"source"` // the hash field or the JSONPath
	Type    string `json:"type"`
	Options string `json:"options"`

	Identifier []byte `json:"identifier"` // the bytes of Source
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
		d.Fields = append(d.Fields, indexField{abbreviate(elem(a, 3).Str), abbreviate(elem(a, 1).Str), elem(a, 5).Text(), words(options), elem(a, 1).Str})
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
			_, _, err := visitOwner(ctx, s, user, 0, hit.Key, func(c *conn) (none, error) { return none{}, hit.loadFields(c, in.indexed()) })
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
			hit.setFields(elem(reply, i+1).Texts(), in.indexed())
		}
		page.Hits = append(page.Hits, hit)
	}
	if next := in.Offset + searchPageSize; next < page.Total {
		page.Next = next
	}
	return page, err
}

// setFields takes pairs of a name and a value. It keeps the indexed fields, and fills up with the first of the others.
func (hit *searchHit) setFields(items, indexed []string) {
	var names []string
	values := map[string]string{}
	for i := 0; i+1 < len(items); i += 2 {
		names, values[items[i]] = append(names, items[i]), items[i+1]
	}
	names, hit.More = chooseFields(names, indexed)
	for _, name := range names {
		hit.Fields = append(hit.Fields, []string{abbreviate([]byte(name)), abbreviate([]byte(values[name]))})
	}
}

// chooseFields returns the indexed names among names, followed by others up to maxResultFields in all.
func chooseFields(names, indexed []string) (chosen []string, more bool) {
	for _, name := range indexed {
		if slices.Contains(names, name) && !slices.Contains(chosen, name) {
			chosen = append(chosen, name)
		}
	}
	for _, name := range names {
		switch {
		case slices.Contains(chosen, name):
		case len(chosen) >= maxResultFields:
			return chosen, true
		default:
			chosen = append(chosen, name)
		}
	}
	return chosen, false
}

// loadFields reads the indexed fields of a document, and the first of its others.
func (hit *searchHit) loadFields(c *conn, indexed []string) error {
	c.keepEvictionOrder()
	kind, err := c.do("TYPE", string(hit.Key))
	switch {
	case err != nil:
		return err
	case kind.Text() == "none":
		return errNoKey
	case kind.Text() == jsonType:
		return hit.loadPaths(c, indexed)
	}
	return hit.loadHashFields(c, indexed)
}

func (hit *searchHit) loadHashFields(c *conn, indexed []string) error {
	key := string(hit.Key)
	names, next, err := scanFields(c, key, "", pageSize)
	if err != nil {
		return err
	}
	slices.Sort(names) // so that similar documents show the same fields
	if next != "" {
		for _, name := range indexed { // the scan may not have reached it
			exists, err := c.do("HEXISTS", key, name)
			if err != nil {
				return err
			}
			if exists.Int == 1 {
				names = append(names, name)
			}
		}
	}
	names, more := chooseFields(names, indexed)
	hit.More = more || next != ""
	hit.Fields, err = previewFields(c, key, names, hitPreviewBytes)
	return err
}

// loadPaths reads the first members of a JSON document, which the node abbreviates, and the indexed paths that are not among them.
// It loads long values of the latter only up to hitPreviewBytes in total.
func (hit *searchHit) loadPaths(c *conn, indexed []string) error {
	key, budget := string(hit.Key), int64(hitPreviewBytes)
	members, err := c.do("JSON.DEBUG", "ITEMS", key, "0", decimal(maxResultFields))
	if err != nil {
		return err
	}
	items := members.Texts()
	for _, path := range indexed {
		bracketed := `$["` + strings.TrimPrefix(path, "$.") + `"]`                         // as the node writes a member's path
		if at := max(slices.Index(items, path), slices.Index(items, bracketed)); at >= 0 { // no JSON value looks like a path
			items[at] = path
			continue
		}
		matches, err := c.do("JSON.DEBUG", "MEMORY", key, path)
		if err != nil {
			return err
		}
		size := int64(0)
		for _, match := range matches.Elems {
			size += match.Int
		}
		switch {
		case len(matches.Elems) == 0:
		case size > max(budget, maxTextBytes):
			items = append(items, path, notLoaded(size))
		default:
			values, err := c.do("JSON.GET", key, path)
			if err != nil {
				return err
			}
			items, budget = append(items, path, string(onlyMatch(values.Str))), budget-size
		}
	}
	hit.setFields(items, indexed)
	return nil
}
