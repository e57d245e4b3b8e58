package api

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

const (
	stringPageBytes     = 16 << 10
	collectionPageBytes = 1 << 20 // by the average size of an element
)

type valueRequest struct {
	DB     int    `json:"db"`
	Key    []byte `json:"key"`
	Cursor string `json:"cursor"` // "" for the first page
	// SkipLarge asks for no rows if the node would have to send elements that average more than a page.
	SkipLarge bool `json:"skip_large"`
}

type valuePage struct {
	keyInfo
	Node    string     `json:"node"`
	Slot    slot.Slot  `json:"slot"`
	Length  int64      `json:"length,omitempty"`
	Unit    string     `json:"unit"`           // of Length
	Text    bool       `json:"text,omitempty"` // the only cell is a piece of text
	Columns []string   `json:"columns"`
	Rows    [][]string `json:"rows"`
	Next    string     `json:"next,omitempty"`
	Expiry  string     `json:"expiry"`            // the reply to PEXPIRETIME
	Opaque  bool       `json:"opaque,omitempty"`  // the console cannot read this type
	Skipped bool       `json:"skipped,omitempty"` // see SkipLarge
	May     rights     `json:"may"`

	Anchors []anchor `json:"anchors,omitempty"` // of each row of a list

	// Of a hash: the milliseconds that each row has left, or -1, or else why they are unknown.
	FieldTTLs     []int64 `json:"field_ttls,omitempty"`
	FieldTTLError string  `json:"field_ttl_error,omitempty"`

	Series *seriesInfo `json:"series,omitempty"`
}

// pageReader reads about count rows. next is "" after the last page.
type pageReader func(c *conn, view value.View, key, cursor string, count int64) (rows [][]string, next string, err error)

var pageReaders = map[value.Paging]pageReader{
	value.ByOffset: readByOffset, value.ByRank: readByRank, value.ByCursor: readByCursor, value.ByID: readByID,
	value.ByName:  readByName,
	value.ByIndex: readByIndex,
}

// typeNames lists the types that the key browser can filter by.
func typeNames() (names []string) {
	for _, t := range value.Types() {
		names = append(names, t.String())
	}
	return names
}

// value reads one page of a key from its owner.
func (s *server) value(ctx context.Context, user credentials, in valueRequest) (valuePage, error) {
	for count := int64(pageSize); ; count /= 10 {
		page, owner, err := visitOwner(ctx, s, user, in.DB, in.Key, func(c *conn) (valuePage, error) {
			page, err := readValue(c, in, count)
			page.Slot = slot.Of(in.Key)
			if err == nil && s.view != nil { // the key may belong to a key group
				if reply, err := c.do("CLUSTER", "KEYSLOT", string(in.Key)); err == nil {
					page.Slot = slot.Slot(reply.Int)
				}
			}
			return page, err
		})
		if !errors.Is(err, errTooLarge) || count == 1 {
			page.Node, page.May = owner.Addr, s.keyRights(user, in.DB, string(in.Key), page.Type)
			return page, err
		}
	}
}

// keepEvictionOrder has no effect if the user may not run the command.
func (c *conn) keepEvictionOrder() { _, _ = c.do("CLIENT", "NO-TOUCH", "ON") }

func readValue(c *conn, in valueRequest, count int64) (page valuePage, err error) {
	c.keepEvictionOrder()
	keys, err := describe(c, [][]byte{in.Key}, false)
	if err != nil {
		return page, err
	}
	page.keyInfo = keys[0]
	typ, known := value.ParseType([]byte(page.Type))
	switch {
	case page.err != nil:
		return page, page.err
	case page.Type == "none":
		return page, errNoKey
	}
	if expiry, err := c.do("PEXPIRETIME", string(in.Key)); err == nil { // optional
		page.Expiry = expiry.Text()
	}
	if !known { // the owner may run a later release
		page.Opaque = true
		return page, nil
	}
	if typ == value.TimeSeries {
		err = readSeries(c, in, count, &page)
		return page, err
	}
	view := typ.Info().View
	if view.Paging == value.Whole {
		page.Unit, page.Columns = view.Unit, view.Columns
		err = readWhole(c, view, in, count, &page)
		return page, err
	}
	length, _ := c.do(append(strings.Fields(view.Length), string(in.Key))...) // optional
	page.Length, page.Unit, page.Columns, page.Text = length.Int, view.Unit, view.Columns, view.Paging == value.ByOffset
	if page.Length > 0 && page.Memory > 0 { // the node builds the whole reply, even if the console stops reading it
		count = min(count, 1+collectionPageBytes*page.Length/page.Memory)
	}
	if page.Type == "hash" {
		err = readHash(c, in, count, &page)
		return page, err
	}
	readsWholeElements := !page.Text && page.Type != jsonType
	if in.SkipLarge && readsWholeElements && page.Length > 0 && page.Memory/page.Length > collectionPageBytes {
		page.Skipped = true
		return page, nil
	}
	if typ == value.Set {
		err = readSet(c, in, count, &page)
		return page, err
	}
	if typ == value.List {
		err = readList(c, view, in, count, &page)
		return page, err
	}
	page.Rows, page.Next, err = pageReaders[view.Paging](c, view, string(in.Key), in.Cursor, count)
	return page, err
}

// readHash reads a page of fields with the expiry of each.
func readHash(c *conn, in valueRequest, count int64, page *valuePage) error {
	names, next, err := scanFields(c, string(in.Key), in.Cursor, count)
	if err == nil && len(names) > 0 {
		page.Rows, err = previewFields(c, string(in.Key), names, collectionPageBytes)
	}
	if errorCode(err) == "NOPERM" {
		names, page.Rows, next, err = scanWholeFields(c, string(in.Key), in.Cursor, count)
	}
	page.Next = next
	if err != nil || len(names) == 0 {
		return err
	}
	ttls, err := c.do(append([]string{"HPTTL", string(in.Key), "FIELDS", strconv.Itoa(len(names))}, names...)...)
	for _, ttl := range ttls.Elems {
		page.FieldTTLs = append(page.FieldTTLs, ttl.Int)
	}
	if err != nil {
		page.FieldTTLError = err.Error()
	}
	return nil
}

// readSet reads a page of members, with the expiry of each if one of them has a time.
func readSet(c *conn, in valueRequest, count int64, page *valuePage) error {
	members, next, err := scanElements(c, "SSCAN", string(in.Key), in.Cursor, "COUNT", decimal(count))
	if err == nil && len(members) > 0 {
		// This fails during an upgrade, when no member can expire, and for a user who may not see the times.
		ttls, _ := c.do(append([]string{"SPTTL", string(in.Key), "MEMBERS", strconv.Itoa(len(members))}, members...)...)
		if slices.ContainsFunc(ttls.Elems, func(ttl resp.Value) bool { return ttl.Int >= 0 }) {
			for _, ttl := range ttls.Elems {
				page.FieldTTLs = append(page.FieldTTLs, ttl.Int)
			}
		}
	}
	page.Rows, page.Next = cells(members, 1), next
	return err
}

// readList reads a page of elements with the anchor of each.
func readList(c *conn, view value.View, in valueRequest, count int64, page *valuePage) error {
	start, err := parseOffset(in.Cursor)
	if err != nil {
		return err
	}
	reply, err := readPage(c, view, string(in.Key), decimal(start), decimal(start+count))
	page.Rows, page.Next = rankedRows(view, reply, start, count)
	for i, row := range page.Rows {
		page.Anchors = append(page.Anchors, anchor{row[0], versionOf(reply.Elems[i])})
	}
	return err
}

func decimal(n int64) string { return strconv.FormatInt(n, 10) }

func parseOffset(cursor string) (int64, error) {
	n, err := strconv.ParseUint(cmp.Or(cursor, "0"), 10, 48)
	if err != nil {
		return 0, statusError{http.StatusBadRequest, "invalid cursor"}
	}
	return int64(n), nil
}

// readPage runs the view's command at a position.
func readPage(c *conn, view value.View, key string, position ...string) (resp.Value, error) {
	return c.do(slices.Concat(strings.Fields(view.Read), []string{key}, position, view.Options)...)
}

// readByOffset, readByRank, readByID and readByIndex fetch one item beyond the page to learn whether another page follows.
func readByOffset(c *conn, view value.View, key, cursor string, _ int64) (rows [][]string, next string, err error) {
	start, err := parseOffset(cursor)
	if err != nil {
		return nil, "", err
	}
	reply, err := readPage(c, view, key, decimal(start), decimal(start+stringPageBytes))
	end := len(reply.Str)
	if end > stringPageBytes {
		end = stringPageBytes
		for end > stringPageBytes-utf8.UTFMax && !utf8.RuneStart(reply.Str[end]) {
			end--
		}
		next = decimal(start + int64(end))
	}
	return [][]string{{escape(reply.Str[:end])}}, next, err
}

func readByRank(c *conn, view value.View, key, cursor string, count int64) (rows [][]string, next string, err error) {
	start, err := parseOffset(cursor)
	if err != nil {
		return nil, "", err
	}
	reply, err := readPage(c, view, key, decimal(start), decimal(start+count))
	rows, next = rankedRows(view, reply, start, count)
	return rows, next, err
}

// rankedRows numbers the first count rows of a reply from start.
func rankedRows(view value.View, reply resp.Value, start, count int64) (rows [][]string, next string) {
	for i, row := range cells(reply.Texts(), len(view.Columns)-1) {
		if int64(i) == count {
			return rows, decimal(start + count)
		}
		rows = append(rows, append([]string{decimal(start + int64(i))}, row...))
	}
	return rows, ""
}

func readByCursor(c *conn, view value.View, key, cursor string, count int64) (rows [][]string, next string, err error) {
	reply, err := readPage(c, view, key, cmp.Or(cursor, "0"), "COUNT", decimal(count))
	next = elem(reply, 0).Text()
	if next == "0" {
		next = ""
	}
	return cells(elem(reply, 1).Texts(), len(view.Columns)), next, err
}

func readByID(c *conn, view value.View, key, cursor string, count int64) (rows [][]string, next string, err error) {
	reply, err := readPage(c, view, key, cmp.Or(cursor, "-"), "+", "COUNT", decimal(count+1))
	for i, entry := range reply.Elems {
		id := elem(entry, 0).Text()
		if int64(i) == count {
			return rows, id, nil
		}
		rows = append(rows, []string{id, words(elem(entry, 1).Elems)})
	}
	return rows, "", err
}

// readWhole reads all rows, and keeps one page of them.
func readWhole(c *conn, view value.View, in valueRequest, count int64, page *valuePage) error {
	start, err := parseOffset(in.Cursor)
	if err != nil {
		return err
	}
	reply, err := readPage(c, view, string(in.Key))
	rows := cells(reply.Texts(), len(view.Columns))
	page.Length = int64(len(rows))
	if start+count < page.Length {
		page.Next = decimal(start + count)
	}
	page.Rows = rows[min(start, page.Length):min(start+count, page.Length)]
	return err
}

// readByName uses the name of the page's first element as the cursor, in hexadecimal.
func readByName(c *conn, view value.View, key, cursor string, count int64) (rows [][]string, next string, err error) {
	start := "-"
	if first, err := hex.DecodeString(cursor); err != nil {
		return nil, "", statusError{http.StatusBadRequest, "invalid cursor"}
	} else if len(first) > 0 {
		start = "[" + string(first)
	}
	reply, err := readPage(c, view, key, start, "+", decimal(count+1))
	if err != nil {
		return nil, "", err
	}
	for i, name := range reply.Elems {
		if int64(i) == count {
			return rows, hex.EncodeToString(name.Str), nil
		}
		row := []string{abbreviate(name.Str)}
		for _, command := range view.Details {
			detail, err := c.do(command, key, name.Text())
			if err != nil {
				return nil, "", err
			}
			if len(detail.Elems) > 0 {
				detail.Str = []byte(strings.Join(detail.Texts(), " "))
			}
			row = append(row, abbreviate(detail.Str))
		}
		rows = append(rows, row)
	}
	return rows, "", nil
}

func readByIndex(c *conn, view value.View, key, cursor string, count int64) (rows [][]string, next string, err error) {
	reply, err := readPage(c, view, key, cmp.Or(cursor, "0"), strconv.FormatUint(value.ArrayMaxIndex, 10), "LIMIT", decimal(count+1))
	for i, pair := range reply.Elems {
		index := elem(pair, 0).Text()
		if int64(i) == count {
			return rows, index, nil
		}
		rows = append(rows, []string{index, abbreviate(elem(pair, 1).Str)})
	}
	return rows, "", err
}

// cells abbreviates items in place and groups them into rows.
func cells(items []string, columns int) [][]string {
	for i, item := range items {
		items[i] = abbreviate([]byte(item))
	}
	return slices.Collect(slices.Chunk(items, columns))
}
