package config

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/cluster/textfile"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
)

// FatalError is a configuration error that prevents startup. Its text is formatted for standard error.
type FatalError struct {
	text  string
	cause error // may be nil
}

func (e *FatalError) Error() string { return e.text }
func (e *FatalError) Unwrap() error { return e.cause }

// Load parses redis-server style arguments; see node.Load.
func Load(args []string, cwd string, stdin io.Reader) (*Config, error) {
	return LoadOptions{}.Load(args, cwd, stdin)
}

// Load parses redis-server style arguments with these options.
func (o LoadOptions) Load(args []string, cwd string, stdin io.Reader) (*Config, error) {
	c := newConfig(cwd)
	if i := slices.IndexFunc(args, func(a string) bool { return strings.EqualFold(a, "--sentinel") }); i >= 0 {
		args = slices.Delete(slices.Clone(args), i, i+1)
		c.forSentinel()
	}
	file, fromStdin, options := splitCommandLine(args)
	var content strings.Builder
	if file != "" {
		if !filepath.IsAbs(file) {
			file = filepath.Join(cwd, file)
		}
		c.file = file
		if err := readConfigFiles(&content, file, cwd); err != nil {
			return nil, err
		}
	}
	if fromStdin {
		endLine(&content)
		raw, readErr := io.ReadAll(stdin)
		text, err := textfile.Decode(raw)
		content.WriteString(withoutInnerMarks(text))
		if err := cmp.Or(readErr, err); err != nil {
			return nil, &FatalError{fmt.Sprintf("Fatal error, can't read config from stdin: %v\n", err), err}
		}
	}
	if options != "" {
		content.WriteString("\n" + options)
	}
	return c.load(content.String(), cwd, o)
}

// Parse reads text in redis.conf syntax on top of the defaults, as adjusted by defaults.
func Parse(text, dir string, defaults func(*Values)) (*Config, error) {
	c := newConfig(dir)
	c.Change(defaults)
	return c.load(text, dir, LoadOptions{})
}

func (c *Config) load(text, cwd string, o LoadOptions) (*Config, error) {
	v := *c.Now()
	if err := c.parse(&v, text, setting{cwd: cwd, reading: &fileState{}}); err != nil {
		return nil, err
	}
	DeriveDefaults(&v, false)
	if err := o.apply(c, &v); err != nil {
		return nil, err
	}
	if err := c.validate(&v); err != nil {
		return nil, err
	}
	c.now.Store(&v)
	return c, nil
}

// OptionLines converts the --directive arguments of a command line to the lines of a configuration file.
func OptionLines(args []string) string {
	_, _, options := splitCommandLine(args)
	return options
}

// splitCommandLine turns arguments into the name of the file, whether stdin is to be read,
// and the options as lines of a configuration file.
func splitCommandLine(args []string) (file string, stdin bool, options string) {
	i := 0
	if len(args) > 0 && !strings.HasPrefix(args[0], "-") {
		file, i = args[0], 1
	}
	var b strings.Builder
	// valued says that the last option has a value, so that the next word that begins with
	// -- is an option again; until then it is a value ("--requirepass --secret").
	valued := true
	for ; i < len(args); i++ {
		a := args[i]
		last := i == len(args)-1
		switch {
		case a == "-" && (i == 0 || last):
			stdin = true
		case valued && strings.HasPrefix(a, "--"):
			if b.Len() > 0 {
				b.WriteByte('\n')
			}
			b.WriteString(a[2:] + " ")
			words, ok := resp.SplitArgs([]byte(a), nil)
			valued = !ok || len(words) != 1
			// A list that came out empty leaves "--save" alone; it means no save points.
			if !valued && strings.EqualFold(a, "--save") && (last || strings.HasPrefix(args[i+1], "--")) {
				b.WriteString(`""`)
				valued = true
			}
		default:
			b.WriteString(quote(a) + " ")
			valued = true
		}
	}
	return file, stdin, b.String()
}

// readConfigFiles appends the files that match name. A glob pattern may match none.
func readConfigFiles(b *strings.Builder, name, cwd string) error {
	if !filepath.IsAbs(name) {
		name = filepath.Join(cwd, name)
	}
	paths := []string{name}
	if strings.ContainsAny(name, "*?[") {
		var err error
		if paths, err = filepath.Glob(name); err != nil {
			paths = nil
		}
	}
	for _, p := range paths {
		text, err := ReadText(p)
		if err != nil {
			return &FatalError{fmt.Sprintf("Fatal error, can't open config file '%s': %v\n", p, Strerror(err)), err}
		}
		endLine(b)
		b.WriteString(text)
	}
	return nil
}

// endLine terminates an unterminated last line.
func endLine(b *strings.Builder) {
	if b.Len() > 0 && b.String()[b.Len()-1] != '\n' {
		b.WriteByte('\n')
	}
}

// maxIncludeDepth stops include cycles.
const maxIncludeDepth = 16

// parse reads the lines of text into v.
func (c *Config) parse(v *Values, text string, in setting) error {
	for i, line := range splitLines(text) {
		line = strings.Trim(line, " \t\r\n")
		if line == "" || line[0] == '#' {
			continue
		}
		if err := c.parseLine(v, line, in); err != nil {
			if fatal, ok := errors.AsType[*FatalError](err); ok {
				return fatal
			}
			return lineError(lineAt(i, line), err)
		}
		for len(c.renameLines) < len(c.Renames) {
			c.renameLines = append(c.renameLines, lineAt(i, line))
		}
		for len(c.statementLines) < len(c.Statements) {
			c.statementLines = append(c.statementLines, lineAt(i, line))
		}
	}
	return nil
}

func lineAt(i int, line string) string {
	return fmt.Sprintf("Reading the configuration file, at line %d\n>>> '%s'\n", i+1, redactLine(line))
}

func lineError(where string, err error) *FatalError {
	return &FatalError{fatalHead + where + err.Error() + "\n", err}
}

const fatalHead = "\n*** FATAL CONFIG FILE ERROR (Redis " + CompatVersion + ") ***\n"

// obsolete lists removed directives that Redis still accepts silently.
var obsolete = []string{"list-max-ziplist-entries", "list-max-ziplist-value", "lua-replicate-commands"}

func (c *Config) parseLine(v *Values, line string, in setting) error {
	words, ok := split(line)
	if !ok {
		return errors.New("Unbalanced quotes in configuration line")
	}
	if len(words) == 0 {
		return nil // white space of a kind that Trim leaves
	}
	name, args := strings.ToLower(words[0]), words[1:]
	if d := c.byName[name]; d != nil {
		if d.flags&multi == 0 && len(args) != 1 {
			return errArgCount
		}
		if d.flags&multi != 0 && hasUnquotedHash(line) {
			return errors.New("a comment must be on a line of its own, because # would be read as a value here")
		}
		if d.flags&multi != 0 && len(args) == 1 && args[0] != "" {
			args, ok = split(args[0])
			if !ok {
				return errors.New("Unbalanced quotes in configuration line")
			}
		}
		c.named[d.name] = true
		c.noteReplacedAuditUsers(v, d, args)
		return d.set(v, args, in)
	}
	switch {
	case len(args) == 1 && slices.Contains(obsolete, name):
		return nil
	case name == "include" && len(args) == 1:
		defer c.noteIncludedSecrets(*v, v)
		return c.include(v, args[0], in)
	case name == "rename-command" && len(args) == 2:
		c.Renames = append(c.Renames, command.Rename{From: args[0], To: args[1]})
		return nil
	case name == "user" && len(args) >= 1:
		return c.declare(args)
	case name == "role":
		return acl.ErrRoles
	case name == "loadmodule" && len(args) >= 1:
		return c.loadModule(v, args[0], args[1:], in)
	case name == "sentinel" && !c.Sentinel:
		return errors.New("sentinel directive while not in sentinel mode")
	case name == "sentinel" && len(args) > 0:
		c.Statements = append(c.Statements, args)
		return nil
	}
	return errors.New("Bad directive or wrong number of arguments" + c.suggest(name))
}

// noteIncludedSecrets records the secrets that an included file has changed.
func (c *Config) noteIncludedSecrets(before Values, after *Values) {
	if c.includedSecrets == nil {
		c.includedSecrets = map[string]string{}
	}
	for _, d := range c.table {
		if d.flags&secret != 0 && d.get(&before) != d.get(after) {
			c.includedSecrets[d.name] = d.get(after)
		}
	}
}

// declare reads a user line.
func (c *Config) declare(words []string) error {
	for _, u := range c.Users {
		if u.Name == words[0] {
			return fmt.Errorf("Error in user declaration '%s': %w", words[0], acl.ErrDuplicate)
		}
	}
	u, err := acl.Declare(words)
	if err != nil {
		if rule, ok := errors.AsType[*acl.RuleError](err); ok {
			return fmt.Errorf("Error in user declaration '%s': %w", rule.Rule, rule.Why)
		}
		return fmt.Errorf("Error in user declaration '%s': %w", words[0], err)
	}
	c.Users = append(c.Users, u)
	return nil
}

func (c *Config) include(v *Values, name string, in setting) error {
	if in.reading.depth >= maxIncludeDepth {
		return fmt.Errorf("files include each other more than %d deep", maxIncludeDepth)
	}
	in.reading.depth++
	defer func() { in.reading.depth-- }()
	base := in.cwd
	if found, _ := filepath.Glob(filepath.Join(base, name)); len(found) == 0 && v.Dir != "" { // Redis looks only there
		base = v.Dir
	}
	var content strings.Builder
	if err := readConfigFiles(&content, name, base); err != nil {
		return err
	}
	return c.parse(v, content.String(), in)
}

func split(line string) (words []string, ok bool) {
	parts, ok := resp.SplitArgs([]byte(line), nil)
	words = make([]string, len(parts))
	for i, p := range parts {
		words[i] = string(p)
	}
	return words, ok
}

// endpointDatabases replaces the default of cluster-databases on a node with an endpoint, whose clients expect a standalone server.
const endpointDatabases = 16

// LogsToStdout reports whether logfile is empty or names standard output. The server uses its descriptor then, because it may be
// unable to open the name: in a container the pipe belongs to root, and under systemd it is a socket.
func LogsToStdout(v *Values) bool { return v.LogFile == "" || namesStdout(v.LogFile) }

func namesStdout(path string) bool {
	return slices.Contains([]string{"/dev/stdout", "/dev/fd/1", "/proc/self/fd/1"}, path)
}

// validate runs the checks that involve more than one directive.
func (c *Config) validate(v *Values) error {
	if !LogsToStdout(v) {
		f, err := os.OpenFile(v.Path(v.LogFile), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
		if err != nil {
			return &FatalError{fatalHead + fmt.Sprintf("Can't open the log file: %v\n", Strerror(err)), err}
		}
		_ = f.Close() // nothing was written
	}
	if v.ClusterEnabled && v.ReplicaOf.Host != "" {
		return &FatalError{fatalHead + "replicaof directive not allowed in cluster mode\n", nil}
	}
	if v.ClusterEnabled && v.ClusterEndpointPort+v.ClusterEndpointTLSPort > 0 && v.ClusterDatabases == 1 && !c.named["cluster-databases"] {
		v.Databases = endpointDatabases
	} else if v.ClusterEnabled {
		if v.Databases > 1 && v.ClusterDatabases == 1 {
			c.Warnings = append(c.Warnings, fmt.Sprintf("WARNING: Changing databases number from %d to 1 since we are in cluster mode", v.Databases))
		}
		v.Databases = v.ClusterDatabases
	}
	c.checkAudit(v)
	if err := checkCachePolicy(v); err != nil {
		return &FatalError{fatalHead + err.Error() + "\n", err}
	}
	if err := checkCachesExist(v); err != nil { // one file may serve nodes with different numbers of databases
		c.Warnings = append(c.Warnings, "WARNING: "+err.Error())
	}
	v.Hz = min(max(v.Hz, 1), 500)
	if err := c.loadPasswordFile(v); err != nil {
		return &FatalError{fatalHead + err.Error() + "\n", err}
	}
	return nil
}

// RenameError reports err against the line that declared c.Renames[i].
func RenameError(c *Config, i int, err error) error { return lineError(c.renameLines[i], err) }

// StatementError reports err against the line that declared c.Statements[i].
func StatementError(c *Config, i int, err error) error { return lineError(c.statementLines[i], err) }
