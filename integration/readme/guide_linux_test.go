//go:build integration

package readme

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

const sixNodes = "machine cluster 10.0.0 6 1"

// walkthroughs list the guide's pages that have "console" blocks. The pages of one walkthrough share a shell and a cluster.
var walkthroughs = []struct {
	upgrade bool // the machines run the previous release at first
	prepare string
	pages   []string
	then    []step // checks what the pages promise
}{
	{pages: []string{"tutorial"}},
	{pages: []string{"deployment"}, then: loseEachZone()},
	{pages: []string{"setup", "checklist", "durability", "security", "monitoring", "troubleshooting"}},
	{prepare: sixNodes, pages: []string{"scale"}},
	{prepare: sixNodes, pages: []string{"replace-node"}},
	{prepare: sixNodes, pages: []string{"backup", "standby"}},
	{prepare: sixNodes, pages: []string{"upgrade"}, upgrade: true},
	{prepare: "machine cluster 10.0.0 3 0", pages: []string{"move-from-redis"}},
	{prepare: "machine cluster 10.0.0 3 0", pages: []string{"caches"}},
}

// loseEachZone kills the zones of six machines in turn, and writes to all three shards meanwhile.
func loseEachZone() (steps []step) {
	for zone := 1; zone <= 3; zone++ {
		machines, survivor := fmt.Sprintf("10.0.0.%d 10.0.0.%d", zone, zone+3), fmt.Sprint("10.0.0.", zone%3+1)
		steps = append(steps,
			step{command: "sextant cluster check " + survivor + ":6379", repeat: true},
			step{command: "machine kill " + machines},
			step{command: "redis-cli -h " + survivor + " -p 6380 MSET $(seq 100)", shown: []string{"OK"}, repeat: true},
			step{command: "machine start " + machines})
	}
	return steps
}

// step is a command of a "console" block with the output that the page shows, or a command in a comment:
// "<!-- test: COMMAND -->" runs once, and "<!-- await: COMMAND -->" until it succeeds.
type step struct {
	command string
	shown   []string
	repeat  bool
}

var (
	stepSource = regexp.MustCompile("(?s)<!-- (test|await): (.*?) -->|```console\n(.*?)```")
	readOnly   = regexp.MustCompile(`^(sextant cluster (status|check|verify-backup)|curl|tail|redis-cli .* (GET|INFO|NODES|DBSIZE))\b`)
	// reportsState matches the commands whose output has IDs, sizes or times.
	reportsState = regexp.MustCompile(`^(sextant|tail|echo)\b|CLUSTER NODES`)
	variable     = regexp.MustCompile(`\b[0-9a-f]{8,40}\b|\d[\d.,]*( ?([kKMG]i?)?B\b|[µm]?s\b|[kKMG]\b|-dev)?`)
)

func parseSteps(page string) (steps []step) {
	for _, m := range stepSource.FindAllStringSubmatch(page, -1) {
		if m[1] != "" {
			steps = append(steps, step{command: m[2], repeat: m[1] == "await"})
			continue
		}
		for _, entry := range strings.Split("\n"+m[3], "\n$ ")[1:] {
			lines := strings.Split(entry, "\n")
			length := 1 + slices.IndexFunc(lines, func(line string) bool { return !strings.HasSuffix(line, `\`) })
			command := strings.Join(lines[:length], "\n")
			steps = append(steps, step{command: command, shown: lines[length:], repeat: readOnly.MatchString(command)})
		}
	}
	return steps
}

// missing returns the lines that the page shows and the output lacks. It ignores their order and spacing, and "..." lines.
func (s step) missing(output string) []string {
	normalize := func(line string) string {
		if reportsState.MatchString(s.command) {
			line = variable.ReplaceAllString(line, "N")
		}
		return strings.Join(strings.Fields(line), " ")
	}
	printed := map[string]bool{"": true, "...": true}
	for line := range strings.Lines(output) {
		printed[normalize(line)] = true
	}
	return slices.DeleteFunc(slices.Clone(s.shown), func(line string) bool { return printed[normalize(line)] })
}

// terminal is a shell with its own network, processes and /mnt, so the guide's addresses and paths need no translation.
// All of its processes end with it.
type terminal struct {
	shell *proc.Process
	input *os.File
	dir   string
	count int
}

func newTerminal(t *testing.T, installed string) *terminal {
	namespaces := []string{"unshare", "--map-root-user", "--net", "--pid", "--kill-child", "--mount-proc"}
	if out, err := exec.Command(namespaces[0], append(namespaces[1:], "true")...).CombinedOutput(); err != nil {
		t.Skipf("cannot create namespaces with unshare: %v %s", err, out)
	}
	dir := t.TempDir()
	standIns, err := filepath.Abs("testdata")
	require.NoError(t, err)
	require.NoError(t, os.Symlink(proc.Binary(), filepath.Join(dir, "build")))
	require.NoError(t, os.Symlink(installed, filepath.Join(dir, "sextant")))
	configure := captures("(?s)```sh\n(cat > /etc/sextant.*?)```", read(t, "docs/guide/setup.md"))
	require.Len(t, configure, 1)
	if installed != proc.Binary() { // the previous release needs these settings
		configure[0] = strings.Replace(configure[0], "\nEOF", "\nmasterauth $PASSWORD\ncluster-announce-ip $ADDRESS\nEOF", 1)
	}
	require.NoError(t, os.WriteFile(filepath.Join(dir, "configure"), []byte(configure[0]), 0o600))

	stdin, input, err := os.Pipe()
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, input.Close()) })
	shell := proc.Prepare(t, append(namespaces, "bash")...)
	path := []string{dir, standIns, filepath.Dir(proc.PinnedRedis(t)), os.Getenv("PATH"), "/usr/sbin", "/sbin"}
	shell.Env = []string{"MACHINES=" + dir, "TMPDIR=" + dir, "PATH=" + strings.Join(path, ":"), "no_proxy=*"}
	shell.Stdin = stdin
	shell.Start()
	require.NoError(t, stdin.Close())
	term := &terminal{shell: shell, input: input, dir: dir}
	// With --no-raw, redis-cli formats replies as on a terminal.
	term.run(t, step{command: `redis-cli() { command redis-cli --no-raw "$@"; }
		ip link set lo up && cd "$MACHINES" && mkdir mnt && mount --bind mnt /mnt`})
	return term
}

// execute runs a command in the shell, and returns its output and whether it succeeded.
func (term *terminal) execute(t *testing.T, command string) (string, bool) {
	term.count++
	file := filepath.Join(term.dir, fmt.Sprint("output-", term.count))
	_, err := fmt.Fprintf(term.input, "{ %s\n} </dev/null >'%s' 2>&1; echo \"[%d $?]\"\n", command, file, term.count)
	require.NoError(t, err)
	var status []string
	ended := proc.Poll(5*proc.Patience, func() bool {
		status = captures(fmt.Sprintf(`\[%d (\d+)\]`, term.count), term.shell.Out.String())
		return status != nil || term.shell.HasEnded()
	})
	output, err := os.ReadFile(file)
	require.NoError(t, err)
	require.True(t, ended && status != nil, "%s did not finish:\n%s", command, output)
	return string(output), status[0] == "0"
}

func (term *terminal) run(t *testing.T, s step) {
	output, ok := term.execute(t, s.command)
	for deadline := time.Now().Add(proc.Patience); s.repeat && (!ok || len(s.missing(output)) > 0) && time.Now().Before(deadline); {
		time.Sleep(200 * time.Millisecond) // each attempt starts a process, and the cluster does not signal a change
		output, ok = term.execute(t, s.command)
	}
	t.Logf("$ %s\n%s", s.command, output)
	require.True(t, ok, "the command failed")
	assert.Empty(t, s.missing(output), "the page shows lines that the command did not print")
}

// TestGuide follows the guide's pages. With -v, it logs each command's output.
func TestGuide(t *testing.T) {
	proc.SkipIfShort(t, "starts clusters")
	for _, w := range walkthroughs {
		t.Run(w.pages[0], func(t *testing.T) {
			t.Parallel()
			installed := proc.Binary()
			if w.upgrade {
				installed = proc.PreviousRelease(t)
			}
			term := newTerminal(t, installed)
			if w.prepare != "" {
				term.run(t, step{command: "export REDISCLI_AUTH=guide-password && " + w.prepare})
				term.run(t, step{command: "sextant cluster check 10.0.0.1:6379", repeat: true})
			}
			for _, page := range w.pages {
				steps := parseSteps(read(t, "docs/guide/"+page+".md"))
				require.NotEmpty(t, steps, page)
				for _, s := range steps {
					term.run(t, s)
				}
			}
			for _, s := range w.then {
				term.run(t, s)
			}
		})
	}
}

func TestEveryConsoleBlockIsInAWalkthrough(t *testing.T) {
	var covered []string
	for _, w := range walkthroughs {
		for _, page := range w.pages {
			covered = append(covered, "docs/guide/"+page+".md")
		}
	}
	pages, err := fs.Glob(repository, "docs/*/*.md")
	require.NoError(t, err)
	assert.ElementsMatch(t, covered, slices.DeleteFunc(pages, func(page string) bool { return parseSteps(read(t, page)) == nil }))
}
