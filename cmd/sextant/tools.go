package main

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/sextantdb/sextant/cluster/admin"
	"github.com/sextantdb/sextant/resp/client"
)

// errReported fails a command that has already printed its error.
var errReported = errors.New("")

// runTools runs everything but the server.
func runTools(args []string, t *terminal) int {
	root := tools(t)
	root.SetArgs(args)
	root.SetIn(t.in)
	root.SetOut(t.out)
	root.SetErr(t.err)
	cmd, err := root.ExecuteC()
	if err == nil {
		return 0
	}
	if errors.Is(err, errReported) {
		return 1
	}
	var f *admin.Error
	if !errors.As(err, &f) {
		f = &admin.Error{Message: err.Error(), Advice: "See " + cmd.CommandPath() + " --help."} // cobra's own
	}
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
		Short: "A datastore that speaks Redis Cluster",
		Long: "sextant is a server that Redis clients and redis-cli use, alone or as a cluster.\n\n" +
			"  sextant cluster up                        six nodes on this machine, to try\n" +
			"  sextant server /path/redis.conf           one node, as redis-server is started\n" +
			"  sextant sentinel /path/sentinel.conf      watch nodes that are no cluster, as redis-sentinel does\n" +
			"  sextant cluster create a:6379 b:6379 ...  a cluster of nodes that run already",
		SilenceUsage: true, SilenceErrors: true,
		CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
	}
	root.AddCommand(&cobra.Command{
		Use:   "server [/path/redis.conf] [--directive value ...] [-]",
		Short: "Run one node; takes exactly what redis-server takes",
		Long: "Run one node. The arguments are those of redis-server: a configuration file, directives\n" +
			"with two dashes before them, and \"-\" to read more configuration from standard input.",
		DisableFlagParsing: true, // main passes the words on before they get here
		Run:                func(*cobra.Command, []string) {},
	})
	root.AddCommand(&cobra.Command{
		Use:   "sentinel /path/sentinel.conf [--directive value ...]",
		Short: "Run a Sentinel; takes exactly what redis-sentinel takes",
		Long: "Run a Sentinel. It watches primaries with replicas, and promotes a replica when a primary is down and enough\n" +
			"Sentinels agree. The arguments are those of redis-sentinel; what it learns is written into its configuration file.",
		DisableFlagParsing: true, // as above
		Run:                func(*cobra.Command, []string) {},
	})
	cluster := &cobra.Command{Use: "cluster", Short: "Make, check and run clusters",
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) > 0 {
				return admin.Errorf("sextant cluster --help lists the commands.", "unknown command %q", "cluster "+args[0])
			}
			return c.Help()
		}}
	cluster.AddCommand(createCommand(t), checkCommand(t), fixCommand(t), addNodeCommand(t), delNodeCommand(t), reshardCommand(t), rebalanceCommand(t), upCommand(t))
	cluster.AddCommand(backupCommand(t), verifyBackupCommand(t), restoreCommand(t), importCommand(t))
	root.AddCommand(cluster)
	return root
}

// login is how connections authenticate, and whether they are encrypted.
type login struct {
	user, pass string
	ask        bool

	secure, anyone    bool
	ca, cert, certKey string
	tls               *tls.Config // of complete; nil: in the clear
}

func (l *login) flags(c *cobra.Command) {
	c.Flags().StringVarP(&l.pass, "pass", "a", "", "password of the nodes (better: the variable REDISCLI_AUTH)")
	c.Flags().StringVar(&l.user, "user", "", "user to authenticate as, with a password")
	c.Flags().BoolVar(&l.ask, "askpass", false, "ask for the password on the terminal")
	c.Flags().BoolVar(&l.secure, "tls", false, "speak TLS with the nodes")
	c.Flags().StringVar(&l.ca, "cacert", "", "file of the authorities that are trusted, with --tls (default: the system's)")
	c.Flags().StringVar(&l.cert, "cert", "", "file of the certificate to show, with --tls")
	c.Flags().StringVar(&l.certKey, "key", "", "file of its private key")
	c.Flags().BoolVar(&l.anyone, "insecure", false, "trust any certificate")
}

// options returns the connection options that the flags describe.
func (l *login) options(t *terminal, bar *progress) (admin.Options, error) {
	err := l.complete(t)
	return admin.Options{User: l.user, Password: l.pass, TLS: l.tls, Progress: bar.set}, err
}

// complete fills the password in from the terminal or the environment, and reads the certificates.
func (l *login) complete(t *terminal) error {
	if l.ask {
		f, ok := t.in.(*os.File)
		if !ok || !t.asks {
			return admin.Errorf("Use the variable REDISCLI_AUTH instead.", "--askpass needs a terminal")
		}
		fmt.Fprint(t.err, "Please input password: ")
		b, err := term.ReadPassword(int(f.Fd()))
		fmt.Fprintln(t.err)
		if err != nil {
			return admin.Errorf("", "reading the password: %v", err)
		}
		l.pass = string(b)
	}
	if l.pass == "" {
		l.pass = os.Getenv("REDISCLI_AUTH")
	}
	return l.readCertificates()
}

func (l *login) readCertificates() error {
	if !l.secure {
		if l.ca+l.cert+l.certKey != "" || l.anyone {
			return admin.Errorf("Add --tls.", "--cacert, --cert, --key and --insecure are for TLS only")
		}
		return nil
	}
	l.tls = &tls.Config{InsecureSkipVerify: l.anyone}
	if !l.anyone {
		roots, err := client.Authorities(l.ca, "")
		if err != nil {
			return admin.Errorf("Name a PEM file with --cacert.", "%v", err)
		}
		client.Trust(l.tls, roots)
	}
	if l.cert != "" || l.certKey != "" {
		pair, err := tls.LoadX509KeyPair(l.cert, l.certKey)
		if err != nil {
			return admin.Errorf("Name the PEM files of a certificate and its key with --cert and --key.", "the certificate cannot be used: %v", err)
		}
		l.tls.Certificates = []tls.Certificate{pair}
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
	for _, f := range [][2]string{{"--cacert", l.ca}, {"--cert", l.cert}, {"--key", l.certKey}} {
		if f[1] != "" {
			flags += " " + f[0] + " " + f[1]
		}
	}
	return flags
}
