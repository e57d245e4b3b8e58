package main

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/sextantdb/sextant/cluster/textfile"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
)

// errReported fails a command that has already printed its error.
var errReported = errors.New("")

// runTools runs everything but the server.
func runTools(args []string, t *terminal) int {
	root := tools(t)
	if len(args) > 0 && strings.HasPrefix(args[0], "-") && slices.Contains(args, "--cluster") {
		root.Annotations = map[string]string{redisSpelling: "yes"}
	}
	root.SetArgs(verbFirst(args))
	root.SetIn(t.in)
	root.SetOut(t.out)
	root.SetErr(t.err)
	cmd, err := root.ExecuteC()
	if err == nil || errors.Is(err, errDryRun) {
		return 0
	}
	if errors.Is(err, errReported) {
		return 1
	} else if errors.Is(err, errInexact) {
		return inexactStatus
	}
	var f *session.Error
	if !errors.As(err, &f) {
		f = &session.Error{Message: err.Error(), Advice: "See " + cmd.CommandPath() + " --help."} // cobra's own
	}
	f.Message, f.Advice = redact(f.Message, args), redact(f.Advice, args)
	if asJSON, _ := cmd.Flags().GetBool("json"); asJSON {
		printJSON(t, f)
	} else {
		fmt.Fprintln(t.err, "sextant: "+f.Message)
		if f.Advice != "" {
			fmt.Fprintln(t.err, f.Advice)
		}
	}
	return 1
}

func printJSON(t *terminal, v any) {
	e := json.NewEncoder(t.out)
	e.SetEscapeHTML(false)
	_ = e.Encode(v) // our own types; a closed pipe is nobody's loss
}

func tools(t *terminal) *cobra.Command {
	root := &cobra.Command{
		Use:   "sextant",
		Short: "A datastore compatible with Redis Cluster",
		Long: "Sextant is a sharded in-memory datastore, compatible with Redis Cluster.\n\n" +
			"  sextant cluster up                        start a six-node test cluster on this machine\n" +
			"  sextant cli -c -p 7000                    send commands to it\n" +
			"  sextant server /path/redis.conf           run one node\n" +
			"  sextant sentinel /path/sentinel.conf      run a Sentinel for standalone nodes\n" +
			"  sextant cluster create a:6379 b:6379 ...  create a cluster from running nodes\n" +
			"  sextant cluster status a:6379             show health and failure tolerance",
		SilenceUsage: true, SilenceErrors: true,
	}
	root.AddCommand(&cobra.Command{
		Use:   "server [/path/redis.conf] [--directive value ...] [-]",
		Short: "Run one node, with the arguments of redis-server",
		Long: "Run one node. The arguments are those of redis-server: a configuration file, directives\n" +
			"written as --name value, and \"-\" to read more configuration from standard input.",
		DisableFlagParsing: true, // main passes the words on before they get here
		Run:                func(*cobra.Command, []string) {},
	})
	root.AddCommand(&cobra.Command{
		Use:   "sentinel /path/sentinel.conf [--directive value ...]",
		Short: "Run a Sentinel, with the arguments of redis-sentinel",
		Long: "Run a Sentinel. It monitors standalone primaries, and promotes a replica when a primary is down and enough\n" +
			"Sentinels agree. The arguments are those of redis-sentinel. It saves its state in its configuration file.",
		DisableFlagParsing: true, // as above
		Run:                func(*cobra.Command, []string) {},
	})
	cluster := &cobra.Command{Use: "cluster", Short: "Create, inspect and operate clusters",
		Long: "Create, inspect and operate clusters.\n\n" +
			"ENTRY is any running node: host:port, redis://[[user:]password@]host[:port], or rediss:// for TLS.\n" +
			"NODE is a member's address, id or id prefix. The flag names of redis-cli --cluster also work.",
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) > 0 {
				return session.Errorf("sextant cluster --help lists the commands.", "unknown command %q", "cluster "+args[0])
			}
			return c.Help()
		}}
	addGroup(cluster, "Start and inspect:", upCommand(t), createCommand(t), statusCommand(t), checkCommand(t))
	addGroup(cluster, "Add and remove nodes:", scaleCommand(t), addNodeCommand(t), delNodeCommand(t), shapeCommand(t), rebalanceCommand(t), reshardCommand(t))
	addGroup(cluster, "Maintain and repair:", rollingRestartCommand(t), failoverCommand(t), callCommand(t), fixCommand(t), prepareStopCommand(t))
	addGroup(cluster, "Back up, restore and move data:", backupCommand(t), restoreCommand(t), verifyBackupCommand(t), importCommand(t), promoteCommand(t), stopArchiveCommand(t))
	root.AddCommand(cluster, clientCommand(t), checkAOFCommand(t), versionCommand(t))
	root.SetGlobalNormalizationFunc(canonicalFlag)
	root.SetFlagErrorFunc(flagError)
	showSwitchesPlainly(root)
	return root
}

// addGroup adds commands that the help lists under one title.
func addGroup(parent *cobra.Command, title string, commands ...*cobra.Command) {
	parent.AddGroup(&cobra.Group{ID: title, Title: title})
	for _, c := range commands {
		c.GroupID = title
	}
	parent.AddCommand(commands...)
}

// login is how connections authenticate, and whether they are encrypted.
type login struct {
	user, pass string
	passFile   string // where pass was read from, or ""
	ask        bool
	entry      entry

	secure, anyone    bool
	ca, cert, certKey string
	caDir, sni        string
	addrs             []string      // the nodes that the operator has named
	tls               *tls.Config   // of complete; nil: in the clear
	names             *client.Names // of complete; nil unless tls trusts the system's roots
}

func (l *login) flags(c *cobra.Command) {
	l.credentialFlags(c)
	impliedFlag(c, "no-auth-warning", "")
	impliedFlag(c, "follow-redirects", "c")
	impliedFlag(c, "fail-on-error", "e")
	l.acceptEntry(c)
}

// credentialFlags adds the flags for authentication and TLS.
func (l *login) credentialFlags(c *cobra.Command) {
	c.Flags().StringVarP(&l.pass, "pass", "a", "", "password (prefer REDISCLI_AUTH: other users can see arguments)")
	c.Flags().StringVar(&l.user, "user", "", "ACL user name")
	c.Flags().BoolVar(&l.ask, "askpass", false, "prompt for the password")
	c.Flags().BoolVar(&l.secure, "tls", false, "connect with TLS")
	c.Flags().StringVar(&l.ca, "cacert", "", "CA certificate file (default: the system trust store)")
	c.Flags().StringVar(&l.cert, "cert", "", "client certificate file")
	c.Flags().StringVar(&l.certKey, "key", "", "private key file for --cert")
	c.Flags().BoolVar(&l.anyone, "insecure", false, "skip verification of server certificates")
	c.Flags().StringVar(&l.caDir, "cacertdir", "", "directory of CA certificates")
	c.Flags().StringVar(&l.sni, "sni", "", "server name to send in the TLS handshake, and without --cacert to verify instead of the host")
}

// options returns the connection options that the flags describe.
func (l *login) options(t *terminal, bar *progress) (session.Options, error) {
	err := l.complete(t)
	return session.Options{User: l.user, Password: l.pass, PasswordFile: l.passFile, TLS: l.tls, Names: l.names, Progress: bar.set}, err
}

// complete fills the password in from the terminal or the environment, and reads the certificates.
func (l *login) complete(t *terminal) error {
	if err := l.readPassword(t, "REDISCLI_AUTH", "password"); err != nil {
		return err
	}
	if file := os.Getenv("SEXTANT_PASSWORD_FILE"); file != "" && l.pass == "" {
		password, err := textfile.Read(file)
		if err != nil {
			return session.Errorf("Correct SEXTANT_PASSWORD_FILE.", "reading the password: %v", err)
		}
		l.pass, l.passFile = password, file
	}
	return l.readCertificates()
}

// dial logs in to one node.
func dial(ctx context.Context, opts session.Options, addr string) (conn *client.Client, err error) {
	passwords := []string{opts.Password}
	if opts.PasswordFile != "" {
		passwords = session.PasswordCandidates(opts.Password)
	}
	for _, password := range passwords {
		conn, err = client.Dial(ctx, addr, client.Options{Username: opts.User, Password: password, TLS: opts.TLS})
		if reply, _ := errors.AsType[resp.Error](err); reply.Code() != "WRONGPASS" {
			break
		}
	}
	return conn, err
}

// readPassword prompts if the flags ask for it, and falls back to an environment variable.
func (l *login) readPassword(t *terminal, variable, prompt string) error {
	if l.ask {
		f, ok := t.in.(*os.File)
		if !ok || !t.asks {
			return session.Errorf("Set "+variable+" instead.", "--askpass needs a terminal")
		}
		fmt.Fprint(t.err, "Please input "+prompt+": ")
		b, err := term.ReadPassword(int(f.Fd()))
		fmt.Fprintln(t.err)
		if err != nil {
			return session.Errorf("", "reading the password: %v", err)
		}
		l.pass = string(b)
	}
	if l.pass == "" {
		l.pass = os.Getenv(variable)
	}
	return nil
}

func (l *login) readCertificates() error {
	if !l.secure {
		if l.ca+l.caDir+l.cert+l.certKey+l.sni != "" || l.anyone {
			return session.Errorf("Add --tls.", "--cacert, --cacertdir, --sni, --cert, --key and --insecure are for TLS only")
		}
		return nil
	}
	l.tls = &tls.Config{InsecureSkipVerify: l.anyone, ServerName: l.sni}
	switch {
	case l.anyone:
	case l.ca == "" && l.caDir == "":
		l.names = client.TrustNames(l.tls, l.addrs)
	default:
		roots, err := client.Authorities(l.ca, l.caDir)
		if err != nil {
			return session.Errorf("Name a PEM file with --cacert.", "%v", err)
		}
		client.Trust(l.tls, roots)
	}
	if l.cert != "" || l.certKey != "" {
		pair, err := tls.LoadX509KeyPair(l.cert, l.certKey)
		if err != nil {
			return session.Errorf("Name the PEM files of a certificate and its key with --cert and --key.", "the certificate cannot be used: %v", err)
		}
		l.tls.Certificates = []tls.Certificate{pair}
		l.tls.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			if renewed, err := tls.LoadX509KeyPair(l.cert, l.certKey); err == nil { // it fails between the updates of the two files
				return &renewed, nil
			}
			return &pair, nil
		}
	}
	return nil
}

// tlsFlags are the flags with which redis-cli speaks TLS as l does, each with a space in front.
func (l *login) tlsFlags() (flags string) {
	if l.secure {
		flags = " --tls"
	}
	if l.anyone {
		flags += " --insecure"
	}
	for _, f := range [][2]string{{"--cacert", l.ca}, {"--cacertdir", l.caDir}, {"--sni", l.sni}, {"--cert", l.cert}, {"--key", l.certKey}} {
		if f[1] != "" {
			flags += " " + f[0] + " " + shellWord(f[1])
		}
	}
	return flags
}

// loginFlags are the flags with which another command logs in as l does, each with a space in front. They never include the password.
func (l *login) loginFlags() (flags string) {
	if l.user != "" {
		flags = " --user " + shellWord(l.user)
	}
	if l.pass != "" && l.passFile == "" && l.pass != os.Getenv("REDISCLI_AUTH") {
		flags += " --askpass"
	}
	return flags + l.tlsFlags()
}
