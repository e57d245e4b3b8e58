package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/sextantdb/sextant/cluster/tools/members"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

// maxFindings keeps the status on one screen when every node reports the same problem.
const maxFindings = 6

func renderStatus(s *members.ClusterStatus) string {
	var b strings.Builder
	var shards int
	var keys, ops int64
	for _, n := range s.Nodes {
		shards = max(shards, n.Shard)
		if n.Usage != nil && n.Role == "primary" {
			keys, ops = keys+n.Keys, ops+n.OpsPerSec
		}
	}
	fmt.Fprintf(&b, "Cluster is %s at %s: %s, %s; %s and %d ops/s on reachable primaries\n\n", strings.ToUpper(s.State),
		s.Time.Format(time.TimeOnly), counted(shards, "shard"), counted(len(s.Nodes), "node"), counted(keys, "key"), ops)
	renderNodes(&b, s.Nodes)
	q := s.Tolerance.Quorum
	fmt.Fprintf(&b, "\nQuorum: %d of %d votes are up, %d needed\n", q.Live, q.Total, q.Needed)
	renderGuarantees(&b, s.Guarantees)
	if a := s.Archive; a != nil {
		fmt.Fprintf(&b, "Archive: %s is %.1f s behind; clock skew %d ms\n", printable(a.ID), float64(a.LagMs)/1000, a.ClockSkewMs)
	}
	if r := s.Standby; r != nil {
		fmt.Fprintf(&b, "Role: %s (read-only), %.1f s behind\n", printable(r.Role), float64(r.LagMs)/1000)
	}
	renderMigrations(&b, s.Migrations)
	renderFindings(&b, "[ERR] ", s.Problems)
	renderFindings(&b, "[WARNING] ", s.Warnings)
	renderFindings(&b, "Next: ", s.Advice)
	renderTolerance(&b, &s.Tolerance)
	return b.String()
}

func renderNodes(w io.Writer, nodes []members.NodeStatus) {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	named := slices.ContainsFunc(nodes, func(n members.NodeStatus) bool { return n.Hostname != "" })
	nameCell := func(hostname string) string { // the first label, which is a Pod's name
		if !named {
			return ""
		}
		name, _, _ := strings.Cut(hostname, ".")
		return cmp.Or(printable(name), "-") + "\t"
	}
	fmt.Fprintln(table, "SHARD\t"+nameCell("NAME")+"ADDRESS\tID\tROLE\tHEALTH\tZONE\tVOTES\tSLOTS\tVERSION\tKEYS\tMEMORY\tOPS/S\tLAG")
	orDash := func(n int) string {
		if n == 0 {
			return "-"
		}
		return strconv.Itoa(n)
	}
	for _, n := range nodes {
		if n.Witness {
			n.Role = "witness"
		}
		fmt.Fprintf(table, "%s\t%s\t%.8s\t%s\t%s\t%s\t%d\t%s\t%s\n", orDash(n.Shard), nameCell(n.Hostname)+printable(n.Addr), n.ID, n.Role, n.Health,
			cmp.Or(printable(n.Zone), "-"), n.Votes, orDash(n.SlotCount), usageCells(n.Usage))
	}
	_ = table.Flush() // w is in memory
}

func usageCells(u *members.Usage) string {
	if u == nil {
		return "-\t-\t-\t-\t-"
	}
	memory, lag := byteSize(u.Memory), "-"
	if u.MaxMemory > 0 {
		memory += "/" + byteSize(u.MaxMemory)
	}
	if u.LagBytes != nil {
		lag = byteSize(*u.LagBytes)
	}
	return fmt.Sprintf("%s\t%d\t%s\t%d\t%s", printable(u.Version), u.Keys, memory, u.OpsPerSec, lag)
}

// renderGuarantees prints one line for all shards that have the same guarantee.
func renderGuarantees(w io.Writer, guarantees []members.Guarantee) {
	var texts []string
	shards := map[string][]string{}
	for _, g := range guarantees {
		text := g.String()
		if shards[text] == nil {
			texts = append(texts, text)
		}
		shards[text] = append(shards[text], strconv.Itoa(g.Shard))
	}
	for _, text := range texts {
		switch numbers := shards[text]; {
		case len(texts) == 1:
			fmt.Fprintf(w, "Guarantee: %s\n", text)
		case len(numbers) == 1:
			fmt.Fprintf(w, "Guarantee of shard %s: %s\n", numbers[0], text)
		default:
			fmt.Fprintf(w, "Guarantee of shards %s: %s\n", strings.Join(numbers, ", "), text)
		}
	}
}

func renderMigrations(w io.Writer, migrations []session.MigrationStatus) {
	if len(migrations) == 0 {
		fmt.Fprintln(w, "Migrations: none")
	}
	for _, m := range migrations {
		state := printable(m.State)
		if m.KeysTotal > 0 {
			state += fmt.Sprintf(", %d of %d keys", m.KeysDone, m.KeysTotal)
		}
		fmt.Fprintf(w, "Migration: %s -> %s, slots %s (%s)\n", m.From, m.To, m.Slots, state)
	}
}

func renderFindings(w io.Writer, prefix string, findings []string) {
	for i, finding := range findings {
		if i == maxFindings {
			fmt.Fprintf(w, "%s... and %d more; --json lists all\n", prefix, len(findings)-i)
			return
		}
		fmt.Fprintln(w, prefix+printable(finding))
	}
}

func renderTolerance(w io.Writer, t *members.Tolerance) {
	if t.Outage != "" {
		fmt.Fprintf(w, "\nSlots are unavailable now: %s\nSafe to stop: no node\n", t.Outage)
		return
	}
	fmt.Fprintln(w)
	renderVerdicts(w, "Survives a node failure", "node", t.Nodes)
	renderVerdicts(w, "Survives a host failure", "host", t.Hosts)
	renderVerdicts(w, "Survives a zone failure", "zone", t.Zones)
	renderVerdicts(w, "Safe to stop, one at a time", "node", t.Stop)
}

func renderVerdicts(w io.Writer, question, kind string, verdicts []members.Verdict) {
	var exceptions []string
	for _, v := range verdicts {
		if !v.OK {
			exceptions = append(exceptions, printable(v.Name)+" ("+v.Reason+")")
		}
	}
	answer := "any " + kind
	switch {
	case len(verdicts) == 0:
		answer = "unknown, no node reports a " + kind
	case len(exceptions) == len(verdicts):
		answer = "NO"
	case len(exceptions) > 0:
		answer += " EXCEPT"
	}
	fmt.Fprintf(w, "%-28s %s\n", question+":", answer)
	printLines(w, "  ", exceptions)
}
