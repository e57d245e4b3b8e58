package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/sextantdb/sextant/cluster/tools/importer"
)

// importReporter prints events, and the shards whose status has changed, on standard error. A line with the state of the whole
// import follows them, so that the end of the log always says whether it is ready.
func importReporter(t *terminal, asJSON bool) func(importer.ImportStatus) {
	var shards []importer.ShardStatus
	var lastLine string // if it was the state
	return func(status importer.ImportStatus) {
		switch {
		case asJSON:
			printJSON(&terminal{out: t.err}, status)
		case status.Event != "":
			fmt.Fprintln(t.err, ">>> "+status.Event)
			lastLine = ""
		default:
			for _, s := range status.Shards {
				if !slices.Contains(shards, s) {
					printShard(t, s)
					lastLine = ""
				}
			}
			shards = status.Shards
			if importState(status) != lastLine {
				lastLine = importState(status)
				fmt.Fprintln(t.err, ">>> "+lastLine)
			}
		}
	}
}

func printShard(t *terminal, s importer.ShardStatus) {
	lag := "unknown"
	if s.LagBytes >= 0 {
		lag = fmt.Sprintf("%d bytes", s.LagBytes)
	}
	fmt.Fprintf(t.err, "  %-21s %-11s lag %s, %d copied, %d commands, %d recopied, %d verified, %d repaired, %d rechecked\n",
		s.Addr, s.Phase, lag, s.Copied, s.Commands, s.Recopied, s.Verified, s.Repaired, s.Rechecked)
}

func importState(status importer.ImportStatus) string {
	switch {
	case status.CutoverRequested && status.Ready:
		return "Cutting over."
	case status.CutoverRequested:
		return "Not ready yet. The cutover begins when all shards are."
	case status.Ready && status.Advice != "":
		return fmt.Sprintf("Ready. %s. To cut over: kill -USR1 %d", status.Advice, os.Getpid())
	case status.Ready:
		return fmt.Sprintf("Ready. To cut over: kill -USR1 %d", os.Getpid())
	}
	return "Not ready yet."
}

// maxUnverifiedLines bounds the keys that the text output names.
const maxUnverifiedLines = 100

// errInexact ends import --strict with inexactStatus, after it has printed its result. Unlike status 1, that means that the
// cutover has happened.
var errInexact = errors.New("inexact import")

const inexactStatus = 3

// printImported prints the result in the last line.
func printImported(t *terminal, done importer.Imported, asJSON, strict bool) (err error) {
	if strict && !done.Exact {
		err = errInexact
	}
	printLines(t.err, "[WARNING] ", slices.Concat(done.Altered, done.Skipped))
	if asJSON {
		printJSON(t, struct {
			OK bool `json:"ok"`
			importer.Imported
		}{err == nil, done})
		return err
	}
	printUnverified(t, done)
	fmt.Fprintf(t.out, "Writes on the source stay paused until %s, or until CLIENT UNPAUSE on:\n", done.PausedUntil.Format(time.RFC3339))
	for _, s := range done.Shards {
		fmt.Fprintln(t.out, "  "+s.Addr)
	}
	printLines(t.out, "  ", done.Replicas)
	if err != nil {
		fmt.Fprintf(t.out, "[ERR] The cutover took %.1f ms, and the source is paused. Switch the applications, or run CLIENT UNPAUSE to go back.%s\n", done.PauseMs, importCaveats(done))
	} else {
		fmt.Fprintf(t.out, "[OK] The target is complete; the cutover took %.1f ms. Switch the applications now.%s\n", done.PauseMs, importCaveats(done))
	}
	return err
}

func printUnverified(t *terminal, done importer.Imported) {
	for _, s := range done.Shards {
		if s.Unverified > 0 {
			fmt.Fprintf(t.err, ">>> %s: the latest writes to %d keys were applied but not verified, which is normal for keys that are written constantly\n", s.Addr, s.Unverified)
		} else if s.Unverified < 0 {
			fmt.Fprintf(t.err, ">>> %s: all replicated writes were applied, but not all keys were verified\n", s.Addr)
		}
	}
	shown := min(len(done.Unverified), maxUnverifiedLines)
	printLines(t.err, ">>> ", done.Unverified[:shown])
	if more := len(done.Unverified) - shown; more > 0 {
		fmt.Fprintf(t.err, ">>> %d more keys were not verified\n", more)
	}
}

// maxNamedOmissions bounds the warnings that the last line repeats.
const maxNamedOmissions = 5

// nameOmissions repeats in parentheses the warnings about missing data. The one about a newer RDB version means that none is missing.
func nameOmissions(skipped []string) string {
	missing := slices.DeleteFunc(slices.Clone(skipped), func(line string) bool { return strings.HasPrefix(line, "RDB version ") })
	if len(missing) == 0 {
		return ""
	}
	return " (" + strings.Join(missing[:min(len(missing), maxNamedOmissions)], "; ") + ")"
}

// importCaveats returns a sentence about what may differ from the source, with a space in front, or "".
func importCaveats(done importer.Imported) string {
	var caveats []string
	if len(done.Altered) > 0 {
		caveats = append(caveats, counted(len(done.Altered), "key")+" altered")
	}
	if slices.ContainsFunc(done.Shards, func(s importer.ShardStatus) bool { return s.Unverified < 0 }) {
		caveats = append(caveats, "an unknown number of keys not verified")
	} else if len(done.Unverified) > 0 {
		caveats = append(caveats, counted(len(done.Unverified), "key")+" not verified")
	}
	if len(done.Skipped) > 0 {
		caveats = append(caveats, counted(len(done.Skipped), "warning")+" about skipped data or a newer format"+nameOmissions(done.Skipped))
	}
	if caveats == nil {
		return ""
	}
	return " See above: " + strings.Join(caveats, ", ") + "."
}
