// Command sextant is the server and its tools in one binary: `sextant server` takes what
// redis-server takes, `sextant sentinel` what redis-sentinel takes, `sextant cluster …` makes, checks and runs whole clusters.
package main

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	_ "time/tzdata" // the images have no time zone files, and log times follow TZ

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/sextantdb/sextant/cluster/node"
)

func main() {
	cobra.EnableCommandSorting = false // the help lists the common commands first
	t := &terminal{in: os.Stdin, out: os.Stdout, err: os.Stderr, setTitle: node.SetProcessTitle,
		asks: term.IsTerminal(int(os.Stdin.Fd())), draws: term.IsTerminal(int(os.Stderr.Fd()))}
	os.Exit(profiled(func() int { return run(os.Args, t) }, os.Stderr))
}

// terminal is where a command talks to its user.
type terminal struct {
	in       io.Reader
	out, err io.Writer
	asks     bool // in is a person who can answer
	draws    bool // err understands a progress bar

	setTitle func(arguments string) // nil if the command does not own the process
}

// run finds out which program is meant. A server's arguments pass as they are:
// they are directives, not flags of ours.
func run(argv []string, t *terminal) int {
	if len(argv) > 1 && !invokedAs(argv[0], "") && isProgram(argv[1]) { // a container's command follows the image's entry point
		argv = argv[1:]
	}
	switch {
	case invokedAs(argv[0], "check-rdb"):
		return runTools(append([]string{"cluster", "verify-backup"}, argv[1:]...), t)
	case invokedAs(argv[0], "check-aof"):
		return runTools(append([]string{"check-aof"}, argv[1:]...), t)
	}
	if args, client := clientArgs(argv); client {
		return runClient(args, t)
	}
	if args, server := serverArgs(slices.Concat(argv[:1], verbFirst(argv[1:]))); server {
		if len(args) == 1 && (args[0] == "-h" || args[0] == "--help") { // only alone, as in redis-server
			_, _ = io.WriteString(t.out, serverUsage)
			return 0
		}
		return node.Main(args, t.in, t.out, t.err)
	}
	return runTools(argv[1:], t)
}

const serverUsage = `Usage: sextant server [/path/redis.conf] [--directive value ...] [-]
       sextant server -v or --version
       sextant server -h or --help
       sextant server --check-system
       sextant sentinel /path/sentinel.conf [--directive value ...]

The arguments are those of redis-server. Later ones override earlier ones and the file.
"-" reads more configuration from standard input.

Examples:
       sextant server                      (default settings, port 6379)
       sextant server /etc/redis/6379.conf
       sextant server --port 7000 --cluster-enabled yes --dir /var/lib/node7000
       echo 'maxmemory 128mb' | sextant server -
       sextant server /etc/redis.conf --loglevel verbose -
       sextant server /etc/sentinel.conf --sentinel   (the same as sextant sentinel)
`

// serverArgs returns the arguments of the server when argv means it: under the name
// of a Redis or Valkey server or Sentinel, after the word server or sentinel, or when the first word can only be redis-server's (a
// configuration file, a directive, "-" for standard input).
func serverArgs(argv []string) ([]string, bool) {
	args := argv[1:]
	switch {
	case invokedAs(argv[0], "server"):
		return args, true
	case invokedAs(argv[0], "sentinel"):
		return asSentinel(args), true
	}
	if len(args) == 0 {
		return nil, false
	}
	first := args[0]
	switch {
	case first == "server":
		return args[1:], true
	case first == "sentinel":
		return asSentinel(args[1:]), true
	case first == "-h" || first == "--help" || beginsWithClientFlag(args):
		return nil, false
	case strings.HasPrefix(first, "-"):
		return args, true
	case strings.Contains(first, "://"): // not a file, and the server would log its password
		return nil, false
	case strings.ContainsRune(first, '/') || strings.HasSuffix(first, ".conf"):
		return args, true
	}
	return nil, false
}

// invokedAs reports whether path has the name of a Redis or Valkey program, such as valkey-server for "server".
func invokedAs(path, program string) bool {
	name := filepath.Base(path)
	return strings.HasPrefix(name, "redis-"+program) || strings.HasPrefix(name, "valkey-"+program)
}

// isProgram reports whether an argument names a program that this binary replaces, rather than a configuration file.
func isProgram(arg string) bool {
	dir, name := filepath.Split(arg)
	_, program, _ := strings.Cut(name, "-")
	return (dir == "" || filepath.Base(dir) == "bin") && invokedAs(name, "") && slices.Contains([]string{"server", "sentinel", "cli", "check-rdb", "check-aof"}, program)
}

// asSentinel adds what makes a server a Sentinel, unless it is only asked something.
func asSentinel(args []string) []string {
	if len(args) == 1 && (args[0] == "-h" || args[0] == "--help" || args[0] == "-v" || args[0] == "--version") {
		return args
	}
	return append(slices.Clone(args), "--sentinel")
}
