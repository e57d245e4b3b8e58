package main

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/sextantdb/sextant/cluster/admin"
	"github.com/sextantdb/sextant/resp"
)

func callCommand(t *terminal) *cobra.Command {
	v := verb{unprompted: true}
	var sel admin.Selection
	c := &cobra.Command{
		Use:   "call ENTRY [--] COMMAND [ARGUMENT ...]",
		Short: "Run a command on every node",
		Long: "Run a command on every node at once, without asking for confirmation, and print the replies.\n" +
			"The exit status is 1 if a node is unreachable or returns an error.",
		Example: "  sextant cluster call 10.0.0.1:6379 --only-primaries DBSIZE\n" +
			"  sextant cluster call 10.0.0.1:6379 -- CONFIG SET slowlog-log-slower-than -1",
		Args: cobra.MinimumNArgs(2),
		RunE: func(_ *cobra.Command, args []string) error {
			replies, err := execute(t, &v, func(ctx context.Context, opts admin.Options) (*admin.Plan[[]admin.Reply], error) {
				return admin.PlanCall(ctx, opts, args[0], sel, args[1:])
			})
			if err != nil {
				return err
			}
			ok := !slices.ContainsFunc(replies, func(r admin.Reply) bool { return r.Error != "" })
			if v.json {
				printRepliesJSON(t, ok, replies)
			} else {
				printReplies(t, replies)
			}
			if !ok {
				return errReported
			}
			return nil
		},
	}
	v.flags(c, time.Minute)
	c.Flags().Lookup("yes").Hidden = true
	selectionFlags(c, &sel)
	return c
}

func selectionFlags(c *cobra.Command, sel *admin.Selection) {
	c.Flags().BoolVar(&sel.Primaries, "only-primaries", false, "select only primaries")
	c.Flags().BoolVar(&sel.Replicas, "only-replicas", false, "select only replicas")
	c.Flags().StringSliceVar(&sel.Nodes, "only", nil, "select only these comma-separated addresses or id prefixes")
	c.MarkFlagsMutuallyExclusive("only-primaries", "only-replicas")
}

// printReplies prefixes every line with its node, so that the output can be filtered with grep.
func printReplies(t *terminal, replies []admin.Reply) {
	for _, r := range replies {
		lines := replyLines(r.Value)
		if r.Error != "" {
			lines = []string{"(error) " + printable(r.Error)}
		}
		printLines(t.out, r.Addr+": ", lines)
	}
}

func replyLines(v resp.Value) (lines []string) {
	switch {
	case v.IsNull():
		return []string{"(nil)"}
	case v.Kind == resp.KindArray && len(v.Elems) == 0:
		return []string{"(empty array)"}
	case len(v.Elems) == 0:
		for line := range strings.SplitSeq(strings.TrimSuffix(v.Text(), "\n"), "\n") {
			lines = append(lines, printable(strings.TrimSuffix(line, "\r")))
		}
	}
	for i, elem := range v.Elems {
		prefix := fmt.Sprintf("%d) ", i+1)
		for _, line := range replyLines(elem) {
			lines = append(lines, prefix+line)
			prefix = strings.Repeat(" ", len(prefix))
		}
	}
	return lines
}

func printRepliesJSON(t *terminal, ok bool, replies []admin.Reply) {
	type nodeReply struct {
		admin.Node
		Reply *jsonValue `json:"reply,omitempty"`
		Error string     `json:"error,omitempty"`
	}
	nodes := make([]nodeReply, len(replies))
	for i, r := range replies {
		if nodes[i] = (nodeReply{Node: r.Node, Error: r.Error}); r.Error == "" {
			nodes[i].Reply = new(jsonValue(r.Value))
		}
	}
	printJSON(t, struct {
		OK    bool        `json:"ok"`
		Nodes []nodeReply `json:"nodes"`
	}{ok, nodes})
}

// jsonValue is a reply in JSON. A string that is not UTF-8 becomes {"base64": ...}.
type jsonValue resp.Value

func (v jsonValue) MarshalJSON() ([]byte, error) {
	switch {
	case v.Kind == resp.KindNull:
		return []byte("null"), nil
	case v.Kind == resp.KindInt:
		return json.Marshal(v.Int)
	case v.Kind == resp.KindError:
		return json.Marshal(map[string]string{"error": string(v.Str)})
	case v.Kind == resp.KindArray || len(v.Elems) > 0:
		elems := make([]jsonValue, len(v.Elems))
		for i, elem := range v.Elems {
			elems[i] = jsonValue(elem)
		}
		return json.Marshal(elems)
	case !utf8.Valid(v.Str):
		return json.Marshal(map[string][]byte{"base64": v.Str})
	}
	return json.Marshal(string(v.Str))
}
