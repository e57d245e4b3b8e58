package api

import (
	"cmp"
	"fmt"
	"slices"
)

// scanFields returns about count names of a hash's fields. next is "" after the last page.
func scanFields(c *conn, key, cursor string, count int64) (names []string, next string, err error) {
	return scanElements(c, "HSCAN", key, cursor, "COUNT", decimal(count), "NOVALUES")
}

// scanWholeFields replaces scanFields and previewFields for a user who may run only HSCAN. It loads every value.
func scanWholeFields(c *conn, key, cursor string, count int64) (names []string, rows [][]string, next string, err error) {
	items, next, err := scanElements(c, "HSCAN", key, cursor, "COUNT", decimal(count))
	for pair := range slices.Chunk(items, 2) {
		names = append(names, pair[0])
	}
	return names, cells(items, 2), next, err
}

func scanElements(c *conn, command, key, cursor string, options ...string) (items []string, next string, err error) {
	reply, err := c.do(append([]string{command, key, cmp.Or(cursor, "0")}, options...)...)
	if cursor := elem(reply, 0).Text(); cursor != "0" {
		next = cursor
	}
	return elem(reply, 1).Texts(), next, err
}

func notLoaded(size int64) string { return fmt.Sprintf("… (%d bytes, not loaded)", size) }

// previewFields returns a row with the name and the abbreviated value of each field. No command reads a part of a value, and a large
// reply evicts keys from a full node. So it loads values longer than a cell only up to budget bytes in total, and then gives their size.
func previewFields(c *conn, key string, names []string, budget int64) ([][]string, error) {
	var commands [][]string
	for _, name := range names {
		commands = append(commands, []string{"HSTRLEN", key, name})
	}
	sizes, err := c.pipeline(commands...)
	if err != nil {
		return nil, err
	}
	var rows, loaded [][]string
	argv := []string{"HMGET", key}
	for i, size := range sizes {
		if err := size.Err(); err != nil {
			return nil, err
		}
		row := []string{abbreviate([]byte(names[i])), notLoaded(size.Int)}
		rows = append(rows, row)
		if size.Int <= max(budget, maxTextBytes) {
			budget -= size.Int
			argv, loaded = append(argv, names[i]), append(loaded, row)
		}
	}
	if loaded == nil {
		return rows, nil
	}
	values, err := c.do(argv...)
	for i, row := range loaded {
		row[1] = abbreviate(elem(values, i).Str)
		if elem(values, i).IsNull() {
			row[1] = "… (deleted)"
		}
	}
	return rows, err
}
