package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/term"

	"github.com/sextantdb/sextant/cluster/node"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/cmd/sextant/internal/cli"
)

// clientArgs returns the arguments of the built-in client if argv invokes it, as "sextant cli" or through a link.
func clientArgs(argv []string) ([]string, bool) {
	if invokedAs(argv[0], "cli") {
		return argv[1:], true
	}
	if len(argv) > 1 && argv[1] == "cli" {
		return argv[2:], true
	}
	return nil, false
}

// runClient runs the built-in client, or the cluster command that --cluster names.
func runClient(args []string, t *terminal) int {
	flags := clientCommand(t).Flags()
	for i := 0; i < len(args) && strings.HasPrefix(args[i], "-"); i++ {
		if strings.HasPrefix(args[i], "--cluster") {
			scripted := *t
			scripted.asks = true // scripts confirm with "echo yes | redis-cli --cluster ..."
			return runTools(clusterArgs(args), &scripted)
		}
		if takesValue(flags, args[i]) {
			i++
		}
	}
	return runTools(append([]string{"cli"}, args...), t)
}

func takesValue(flags *pflag.FlagSet, arg string) bool {
	f := flags.Lookup(strings.TrimPrefix(arg, "--"))
	if len(arg) == 2 {
		f = flags.ShorthandLookup(arg[1:])
	}
	return f != nil && f.NoOptDefVal == ""
}

func clusterArgs(args []string) []string {
	at := slices.Index(args, "--cluster")
	if at < 0 || at+1 == len(args) || args[at+1] == "help" {
		return []string{"cluster", "--help"}
	}
	return args
}

// clientFlags holds the flags of sextant cli.
type clientFlags struct {
	login
	opts cli.Options

	socket                                 string
	resp2, noAuthWarning, version          bool
	raw, noRaw, csv, json, quotedJSON      bool
	showPushes                             string
	repeat, count, pipeTimeout             int
	interval, timeout                      float64
	lastFromStdin, quotedInput, scan, pipe bool
	stdinTag, pattern, script              string

	rdb                             string
	bigKeys, memKeys, latency, stat bool
	memSamples                      int
}

func clientCommand(t *terminal) *cobra.Command {
	var f clientFlags
	c := &cobra.Command{
		Use:   "cli [flags] [COMMAND [ARGUMENT ...]]",
		Short: "Send commands to a server, like redis-cli",
		Long: "Send a command to a server and print the reply, with the flags and output of redis-cli.\n" +
			"Without a command, read commands from the terminal or from standard input.\n" +
			"--cluster VERB runs sextant cluster VERB.",
		Example: "  sextant cli -c -p 7000 SET name sextant\n" +
			"  sextant cli -u rediss://app@db.example.com --askpass\n" +
			"  sextant cli --scan --pattern 'user:*'",
		DisableFlagsInUseLine: true,
		RunE:                  func(c *cobra.Command, args []string) error { return f.run(c, t, args) },
	}
	f.credentialFlags(c)
	f.define(c.Flags())
	return c
}

func (f *clientFlags) define(flags *pflag.FlagSet) {
	flags.SetInterspersed(false)
	flags.Bool("help", false, "show this help") // frees -h
	flags.BoolVarP(&f.version, "version", "v", false, "print the version")
	flags.StringVarP(&f.entry.host, "host", "h", "127.0.0.1", "server host")
	flags.IntVarP(&f.entry.port, "port", "p", session.DefaultPort, "server port")
	flags.StringVarP(&f.entry.url, "url", "u", "", "redis://[[user:]password@]host[:port][/db], or rediss:// for TLS")
	flags.StringVarP(&f.socket, "socket", "s", "", "Unix socket, instead of host and port")
	flags.Float64VarP(&f.timeout, "connect-timeout", "t", 0, "connection timeout in `seconds`")
	flags.BoolVar(&f.noAuthWarning, "no-auth-warning", false, "do not warn about a password in the arguments")
	flags.IntVarP(&f.opts.DB, "db", "n", 0, "database number")
	flags.StringVar(&f.opts.Name, "name", "", "client name")
	flags.BoolVarP(&f.resp2, "resp2", "2", false, "use RESP2, even for JSON output")
	flags.BoolVarP(&f.opts.RESP3, "resp3", "3", false, "use RESP3")
	flags.BoolVarP(&f.opts.FollowRedirects, "follow-redirects", "c", false, "follow MOVED and ASK redirections")
	flags.BoolVarP(&f.opts.FailOnError, "fail-on-error", "e", false, "exit with status 1 after an error reply")
	flags.IntVarP(&f.repeat, "repeat", "r", 1, "run the command this many times; -1 repeats until interrupted")
	flags.Float64VarP(&f.interval, "interval", "i", 0, "`seconds` between repetitions, pages of --scan, lines of --stat, or 100 pages of --bigkeys")
	flags.BoolVarP(&f.lastFromStdin, "stdin", "x", false, "read the last argument from standard input")
	flags.StringVarP(&f.stdinTag, "stdin-tag", "X", "", "replace the argument `tag` with standard input")
	flags.BoolVar(&f.quotedInput, "quoted-input", false, `interpret quotes and escapes such as \x00 in arguments`)
	flags.BoolVar(&f.raw, "raw", false, "print replies unformatted (default if the output is not a terminal)")
	flags.BoolVar(&f.noRaw, "no-raw", false, "format replies even if the output is not a terminal")
	flags.BoolVar(&f.csv, "csv", false, "print replies as CSV")
	flags.BoolVar(&f.json, "json", false, "print replies as JSON; implies -3")
	flags.BoolVar(&f.quotedJSON, "quoted-json", false, "like --json, with strings escaped to ASCII")
	flags.StringVarP(&f.opts.Style.ElementDelimiter, "element-delimiter", "d", "\n", "delimiter between elements in raw output")
	flags.StringVarP(&f.opts.Style.ReplyDelimiter, "reply-delimiter", "D", "\n", "delimiter after each reply in raw output")
	flags.StringVar(&f.showPushes, "show-pushes", "", "print RESP3 push messages: `yes` or no (default: on a terminal)")
	flags.BoolVar(&f.scan, "scan", false, "list the node's keys with SCAN")
	flags.StringVar(&f.pattern, "pattern", "", "key pattern for --scan, --bigkeys and --memkeys")
	flags.IntVar(&f.count, "count", 10, "COUNT for --scan, --bigkeys and --memkeys")
	flags.BoolVar(&f.pipe, "pipe", false, "stream requests from standard input, for bulk loading")
	flags.IntVar(&f.pipeTimeout, "pipe-timeout", 30, "`seconds` that --pipe waits for a reply after the input ends; 0 is no limit")
	flags.StringVar(&f.rdb, "rdb", "", "save a snapshot of the node in `file`; - is standard output")
	flags.BoolVar(&f.bigKeys, "bigkeys", false, "find the keys with the most elements")
	flags.BoolVar(&f.memKeys, "memkeys", false, "find the keys that use the most memory")
	flags.IntVar(&f.memSamples, "memkeys-samples", -1, "like --memkeys, with this SAMPLES for MEMORY USAGE")
	flags.BoolVar(&f.latency, "latency", false, "measure the round-trip time of PING in milliseconds")
	flags.BoolVar(&f.stat, "stat", false, "print the keys, memory, clients and requests of the server at intervals")
	flags.StringVar(&f.script, "eval", "", "run a Lua `file`; the arguments are KEY ... , ARGUMENT ...")
}

func (f *clientFlags) run(c *cobra.Command, t *terminal, args []string) error {
	if f.version {
		fmt.Fprintf(t.out, "sextant-cli %s (compatible with redis-cli %s)\n", node.Release(), node.CompatVersion)
		return nil
	}
	if err := errors.Join(f.resolveServer(c.Flags(), t), f.resolveOutput(t)); err != nil {
		return err
	}
	argv, err := f.command(args, t.in)
	if err != nil {
		return err
	}
	s := cli.NewSession(f.opts, t.out, t.err)
	defer s.Close()
	err = f.dispatch(c.Context(), s, t, argv)
	if err != nil && !errors.Is(err, errReported) {
		fmt.Fprintln(t.err, err) // without a prefix, like redis-cli
		return errReported
	}
	return err
}

func (f *clientFlags) dispatch(ctx context.Context, s *cli.Session, t *terminal, argv []string) error {
	switch {
	case f.rdb != "":
		ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM) // to remove the partial file
		defer stop()
		return s.SaveRDB(ctx, f.rdb)
	case f.bigKeys || f.memKeys || f.memSamples >= 0:
		ctx, stop := signal.NotifyContext(ctx, os.Interrupt) // to print the summary so far
		defer stop()
		return s.BigKeys(ctx, cli.KeySurvey{Pattern: f.pattern, Count: f.count, Memory: f.memKeys || f.memSamples >= 0, Samples: f.memSamples})
	case f.latency:
		return s.Latency(ctx)
	case f.stat:
		return s.Stat(ctx)
	case f.scan:
		return s.Scan(ctx, f.pattern, f.count)
	case f.pipe:
		failed, err := s.Pipe(ctx, t.in, time.Duration(f.pipeTimeout)*time.Second)
		if err == nil && failed > 0 {
			return errReported
		}
		return err
	case len(argv) > 0 && !strings.EqualFold(argv[0], "help"):
		return s.Run(ctx, argv, f.repeat)
	}
	table, err := node.DocTable()
	if err != nil {
		return fmt.Errorf("building the command table: %w", err)
	}
	if len(argv) > 0 {
		return s.Help(table, argv[1:])
	}
	if t.asks && isTerminal(t.out) && os.Getenv("TERM") != "dumb" {
		return s.Prompt(ctx, table, historyFile())
	}
	return s.Script(ctx, t.in, table)
}

// resolveServer sets the address and the credentials. A flag overrides the same part of the URL.
func (f *clientFlags) resolveServer(flags *pflag.FlagSet, t *terminal) error {
	host, port := strings.Trim(f.entry.host, "[]"), strconv.Itoa(f.entry.port)
	if url := f.entry.url; url != "" {
		if !strings.Contains(url, "://") {
			return errors.New("-u takes a URL that begins with redis:// or rediss://")
		}
		if m := regexp.MustCompile(`^(.*[^/])/(\d{1,9})$`).FindStringSubmatch(url); m != nil {
			url = m[1]
			if !flags.Changed("db") {
				f.opts.DB, _ = strconv.Atoi(m[2]) // the pattern admits only digits
			}
		}
		target, err := session.ParseTarget(url)
		if err != nil {
			return err
		}
		urlHost, urlPort, _ := net.SplitHostPort(target.Addr) // ParseTarget has joined them
		if !flags.Changed("host") {
			host = urlHost
		}
		if !flags.Changed("port") {
			port = urlPort
		}
		f.user, f.pass, f.secure = cmp.Or(f.user, target.User), cmp.Or(f.pass, target.Password), f.secure || target.TLS
	}
	if f.pass != "" && !f.noAuthWarning {
		fmt.Fprintln(t.err, "Warning: Using a password with '-a' or '-u' option on the command line interface may not be safe.")
	}
	f.addrs = []string{net.JoinHostPort(host, port)}
	if err := f.complete(t); err != nil {
		return err
	}
	f.opts.Network, f.opts.Addr = "tcp", f.addrs[0]
	if f.socket != "" {
		f.opts.Network, f.opts.Addr = "unix", f.socket
	}
	f.opts.User, f.opts.Password, f.opts.TLS = f.user, cmp.Or(f.pass, os.Getenv("VALKEYCLI_AUTH")), f.tls
	f.opts.Names = f.names
	if passwords := session.PasswordCandidates(f.pass); f.passFile != "" && len(passwords) > 1 {
		f.opts.SecondPassword = passwords[1]
	}
	f.opts.ConnectTimeout = time.Duration(f.timeout * float64(time.Second))
	f.opts.Interval = time.Duration(f.interval * float64(time.Second))
	return nil
}

func (f *clientFlags) resolveOutput(t *terminal) error {
	if f.resp2 && f.opts.RESP3 {
		return errors.New("-2 cannot be combined with -3")
	}
	f.opts.RESP3 = f.opts.RESP3 || (f.json || f.quotedJSON) && !f.resp2
	switch format := &f.opts.Style.Format; {
	case f.quotedJSON:
		*format = cli.QuotedJSON
	case f.json:
		*format = cli.JSON
	case f.csv:
		*format = cli.CSV
	case f.raw || !f.noRaw && !isTerminal(t.out):
		*format = cli.Raw
	}
	switch strings.ToLower(f.showPushes) {
	case "":
		f.opts.ShowPushes = isTerminal(t.out)
	case "y", "yes":
		f.opts.ShowPushes = true
	case "n", "no":
	default:
		return errors.New("--show-pushes takes yes or no")
	}
	return nil
}

// command builds the command to send from the arguments, standard input and the --eval file.
func (f *clientFlags) command(args []string, stdin io.Reader) ([]string, error) {
	argv := slices.Clone(args)
	for i := 0; f.quotedInput && i < len(argv); i++ {
		words, ok := cli.SplitLine(argv[i])
		if !ok || len(words) != 1 {
			return nil, fmt.Errorf("argument %d is not one quoted string", i+1)
		}
		argv[i] = words[0]
	}
	if f.script != "" {
		source, err := os.ReadFile(f.script)
		if err != nil {
			return nil, err
		}
		keys := len(argv)
		if comma := slices.Index(argv, ","); comma >= 0 {
			keys, argv = comma, slices.Delete(argv, comma, comma+1)
		}
		argv = append([]string{"EVAL", string(source), strconv.Itoa(keys)}, argv...)
	}
	if len(argv) == 0 || !f.lastFromStdin && f.stdinTag == "" {
		return argv, nil
	}
	at := slices.Index(argv, f.stdinTag)
	if f.lastFromStdin {
		at, argv = len(argv), append(argv, "")
	}
	if at < 0 {
		return nil, errors.New("no argument matches the tag of -X")
	}
	input, err := io.ReadAll(stdin)
	if err != nil {
		return nil, fmt.Errorf("reading standard input: %w", err)
	}
	argv[at] = string(input)
	return argv, nil
}

func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

func historyFile() string {
	if file := os.Getenv("REDISCLI_HISTFILE"); file != "" {
		return file
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return ""
	}
	return filepath.Join(home, ".sextant_history")
}
