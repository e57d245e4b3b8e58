package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/sextantdb/sextant/cluster/tools/importer"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

const importTimeout = 7 * 24 * time.Hour

func importCommand(t *terminal) *cobra.Command {
	var v verb
	var source login
	var from string
	var strict bool
	var o importer.ImportOptions
	c := &cobra.Command{
		Use:   "import ENTRY --from host:port",
		Short: "Copy a running Redis or Valkey and follow its writes until the cutover",
		Long: "Copy a running Redis or Valkey cluster, or a standalone primary, into an empty Sextant cluster, follow\n" +
			"its writes and verify the data. SIGUSR2 verifies again. SIGUSR1 cuts over: the tool pauses writes on\n" +
			"the source, completes the target and exits with status 0. Then switch the applications to the target.",
		Args: cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			if o.MaxRecheck <= 0 || o.MaxAltered < 0 {
				return session.Errorf("", "--max-recheck must be positive, and --max-altered must not be negative")
			}
			if err := checkLocalPath(o.UndoDir); err != nil {
				return err
			}
			from, err := source.adopt(from)
			if err != nil {
				return err
			}
			source.addrs = []string{from}
			if err := source.readPassword(t, "SEXTANT_FROM_AUTH", "the source's password"); err != nil {
				return err
			}
			if err := source.readCertificates(); err != nil {
				return session.Errorf("The source's TLS flags are --from-tls, --from-cacert, --from-cert, --from-key, --from-sni and --from-insecure.", "source: %v", err)
			}
			o.Source = session.Options{User: source.user, Password: source.pass, TLS: source.tls, Names: source.names}
			running, stop := context.WithCancel(context.Background())
			defer stop()
			o.Cutover, o.Verify = requestsBy(running, syscall.SIGUSR1), requestsBy(running, syscall.SIGUSR2)
			o.Status, o.CheckValues = importReporter(t, v.json), v.dryRun
			done, err := execute(t, &v, func(ctx context.Context, opts session.Options) (*session.Plan[importer.Imported], error) {
				return importer.PlanImport(ctx, opts, args[0], from, o)
			})
			if err == nil {
				return printImported(t, done, v.json, strict)
			}
			return err
		},
	}
	v.flags(c, importTimeout)
	v.loadFlags(c, &o.LoadOptions)
	f := c.Flags()
	f.StringVar(&from, "from", "", "address or URL of a node of the source cluster, or of a standalone primary")
	f.StringVar(&source.user, "from-user", "", "like --user, for the source")
	f.StringVar(&source.pass, "from-pass", "", "password of the source (prefer SEXTANT_FROM_AUTH)")
	f.BoolVar(&source.ask, "from-askpass", false, "like --askpass, for the source")
	impliedFlag(c, "copy", "")
	f.BoolVar(&source.secure, "from-tls", false, "like --tls, for the source")
	f.StringVar(&source.ca, "from-cacert", "", "like --cacert, for the source")
	f.StringVar(&source.cert, "from-cert", "", "like --cert, for the source")
	f.StringVar(&source.certKey, "from-key", "", "like --key, for the source")
	f.StringVar(&source.sni, "from-sni", "", "like --sni, for the source")
	f.BoolVar(&source.anyone, "from-insecure", false, "like --insecure, for the source")
	f.BoolVar(&o.Flush, "flush", false, "delete the target's keys in all databases, and its function libraries and search indexes, first")
	f.BoolVar(&o.NoVerify, "no-verify", false, "compare the data only on SIGUSR2")
	f.BoolVar(&strict, "strict", false, "exit with status 3 after a cutover that leaves altered or unverified keys")
	f.BoolVar(&o.AutoCutover, "cutover", false, "cut over as soon as all shards are ready")
	f.DurationVar(&o.MaxPause, "max-pause", importer.DefaultCutoverPause, "abandon a cutover that takes longer, and resume writes")
	f.DurationVar(&o.Hold, "hold", importer.DefaultHold, "how long writes on the source stay paused after the cutover")
	f.DurationVar(&o.MaxRecheck, "max-recheck", importer.DefaultMaxRecheck, "how long a cutover may wait for the verification of changed keys")
	f.IntVar(&o.MaxAltered, "max-altered", 0, "accept up to `N` keys in each shard that cannot be copied exactly; with more, stop before the cutover")
	_ = c.MarkFlagRequired("from") // fails only for an unknown flag
	return c
}

// requestsBy turns a signal into requests until ctx ends.
func requestsBy(ctx context.Context, sig os.Signal) <-chan struct{} {
	signals, requests := make(chan os.Signal, 1), make(chan struct{}, 1)
	signal.Notify(signals, sig)
	go func() {
		defer signal.Stop(signals)
		for {
			select {
			case <-ctx.Done():
				return
			case <-signals:
				if len(requests) == 0 {
					requests <- struct{}{}
				}
			}
		}
	}()
	return requests
}
