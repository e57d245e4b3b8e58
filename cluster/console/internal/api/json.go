package api

import (
	"bytes"
	"cmp"
	"context"
	"strings"

	"github.com/sextantdb/sextant/resp"
)

// jsonType is the reply to TYPE for a JSON document.
const jsonType = "ReJSON-RL"

// jsonEditor addresses the parts of a document by their JSONPath.
var jsonEditor = editor{
	editForm: editForm{AddID: "Path, such as $ or $.name", AddValue: "JSON"},
	read: func(c *conn, e element) (resp.Value, error) {
		matches, err := c.do("JSON.GET", e.key, e.id)
		matches.Str = onlyMatch(matches.Str)
		if err != nil || len(matches.Str) == 0 {
			return resp.Value{Kind: resp.KindNull}, err
		}
		return matches, nil
	},
	replace: func(e element) []string { return []string{"JSON.SET", e.key, e.id, e.value, "XX"} },
	add:     func(e element) []string { return []string{"JSON.SET", e.key, e.id, e.value, "NX"} },
	remove:  removeWith("JSON.DEL"),
	unique:  true,
}

// planAppend adds a value to the end of one array, whatever other clients have added.
func planAppend(c *conn, e element) ([][]string, error) {
	types, err := c.do("JSON.TYPE", e.key, e.id)
	if err == nil && (len(types.Elems) != 1 || types.Elems[0].Text() != "array") {
		err = errNoArray
	}
	return [][]string{appendCommand(e)}, err
}

func appendCommand(e element) []string { return []string{"JSON.ARRAPPEND", e.key, e.id, e.value} }

// pathEscaper quotes a name for JSONPath, which has no other escapes.
var pathEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

// onlyMatch removes the brackets around the result of a JSONPath.
func onlyMatch(matches []byte) []byte {
	return bytes.TrimSuffix(bytes.TrimPrefix(matches, []byte("[")), []byte("]"))
}

type jsonRequest struct {
	DB     int    `json:"db"`
	Key    []byte `json:"key"`
	Path   string `json:"path"` // of an object or an array; "" for a list with only the root
	Offset int    `json:"offset"`
	// Anchor is that of the node at Path.
	Anchor *anchor `json:"anchor"`
}

type jsonNode struct {
	Name   string `json:"name"`
	Path   string `json:"path"`
	Type   string `json:"type"`
	Value  string `json:"value"`  // of a scalar, as abbreviated JSON
	Length int64  `json:"length"` // of an object or an array
	// Anchor is set if the node is an array element or a part of one.
	Anchor *anchor `json:"anchor,omitempty"`
}

// jsonChildren returns one page of one level of a document.
func (s *server) jsonChildren(ctx context.Context, user credentials, in jsonRequest) ([]jsonNode, error) {
	nodes, _, err := visitOwner(ctx, s, user, in.DB, in.Key, func(c *conn) ([]jsonNode, error) {
		c.keepEvictionOrder()
		nodes, err := listChildren(c, in)
		if err != nil {
			return nil, err
		}
		if err := describeNodes(c, string(in.Key), nodes); err != nil {
			return nil, err
		}
		return nodes, in.Anchor.check(c, jsonEditor, in.Key)
	})
	return nodes, err
}

func listChildren(c *conn, in jsonRequest) ([]jsonNode, error) {
	if in.Path == "" {
		return []jsonNode{{Name: "$", Path: "$"}}, nil
	}
	names, err := c.do("JSON.OBJKEYS", string(in.Key), in.Path)
	if err != nil {
		return nil, err
	}
	length, err := c.do("JSON.ARRLEN", string(in.Key), in.Path)
	if err != nil {
		return nil, err
	}
	members, nodes := elem(names, 0).Elems, []jsonNode{}
	for i := max(in.Offset, 0); i < max(len(members), int(elem(length, 0).Int)) && len(nodes) < pageSize; i++ {
		node := jsonNode{Name: decimal(int64(i)), Anchor: in.Anchor}
		step := node.Name
		if len(members) > 0 {
			node.Name, step = abbreviate(members[i].Str), `"`+pathEscaper.Replace(members[i].Text())+`"`
		}
		node.Path = in.Path + "[" + step + "]"
		nodes = append(nodes, node)
	}
	if in.Anchor == nil && len(members) == 0 {
		err = anchorElements(c, string(in.Key), nodes)
	}
	return nodes, err
}

// anchorElements makes each element of an outermost array its own anchor. It precedes describeNodes, so that a shift between the
// two fails a later edit instead of misdirecting it.
func anchorElements(c *conn, key string, nodes []jsonNode) error {
	var commands [][]string
	for _, n := range nodes {
		commands = append(commands, []string{"JSON.GET", key, n.Path})
	}
	replies, err := c.pipeline(commands...)
	for i, reply := range replies {
		if err := reply.Err(); err != nil {
			return err
		}
		reply.Str = onlyMatch(reply.Str)
		nodes[i].Anchor = &anchor{nodes[i].Path, versionOf(reply)}
	}
	return err
}

// describeNodes leaves the type of a node empty if another client has removed it.
func describeNodes(c *conn, key string, nodes []jsonNode) error {
	each := func(command func(jsonNode) string, use func(*jsonNode, resp.Value)) error {
		var commands [][]string
		for _, n := range nodes {
			commands = append(commands, []string{command(n), key, n.Path})
		}
		replies, err := c.pipeline(commands...)
		for i, reply := range replies {
			if reply.Err() != nil {
				return reply.Err()
			}
			use(&nodes[i], reply)
		}
		return err
	}
	if err := each(func(jsonNode) string { return "JSON.TYPE" }, func(n *jsonNode, v resp.Value) { n.Type = elem(v, 0).Text() }); err != nil {
		return err
	}
	return each(func(n jsonNode) string {
		return cmp.Or(map[string]string{"object": "JSON.OBJLEN", "array": "JSON.ARRLEN"}[n.Type], "JSON.GET")
	}, func(n *jsonNode, v resp.Value) {
		n.Length, n.Value = elem(v, 0).Int, strings.ReplaceAll(abbreviate(onlyMatch(v.Str)), `\\`, `\`) // JSON has its own escapes
	})
}
