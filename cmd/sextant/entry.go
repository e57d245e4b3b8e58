package main

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/sextantdb/sextant/cluster/tools/session"
)

// entry describes how a command names the node that it contacts first.
type entry struct {
	position     int  // of the entry among the arguments; those before it are addresses too
	allNodes     bool // every argument is an address
	optionalNode bool // another address may follow the entry

	host, url string
	port      int
}

// acceptEntry adds -h, -p and -u to c, and makes its Args and RunE see each address as host:port,
// in whichever form the operator gave it.
func (l *login) acceptEntry(c *cobra.Command) {
	c.Flags().Bool("help", false, "show this help") // frees -h
	c.Flags().StringVarP(&l.entry.host, "host", "h", "", "host of the entry node, instead of the argument")
	c.Flags().IntVarP(&l.entry.port, "port", "p", 0, "port of the entry node, instead of the argument")
	c.Flags().StringVarP(&l.entry.url, "url", "u", "", "redis:// or rediss:// URL of the entry node, instead of the argument")
	validate, run := c.Args, c.RunE
	c.Args = cobra.ArbitraryArgs
	c.RunE = func(c *cobra.Command, args []string) (err error) {
		if strings.HasPrefix(l.entry.host, "-") {
			return c.Help()
		}
		if c.Root().Annotations[redisSpelling] != "" && l.entry.isAmong(args, func(args []string) bool { return validate(c, args) == nil }) {
			if err := l.ignoreEntryFlags(); err != nil {
				return err
			}
		}
		if args, err = l.addresses(args); err != nil {
			return err
		}
		if err := validate(c, args); err != nil {
			return session.Errorf("Usage: "+c.UseLine(), "%s %v", c.Name(), err)
		}
		return run(c, args)
	}
}

// redisSpelling annotates the root command if the user wrote --cluster. redis-cli then ignores the address in -h, -p and -u.
const redisSpelling = "redis-spelling"

// isAmong reports whether args include the entry node, so that the command needs no address from a flag.
func (e entry) isAmong(args []string, complete func([]string) bool) bool {
	if e.position >= len(args) || e.optionalNode && len(args) == 1 {
		return false
	}
	if !complete(args) {
		args = joinHostPort(slices.Clone(args), e.position)
	}
	first := args[e.position]
	return complete(args) && strings.Contains(first, ":") && !strings.Contains(first, "=") // NODE=W is a weight
}

// ignoreEntryFlags keeps only the credentials of -u.
func (l *login) ignoreEntryFlags() (err error) {
	if l.entry.url != "" {
		_, err = l.adopt(l.entry.url)
	}
	l.entry.host, l.entry.port, l.entry.url = "", 0, ""
	return err
}

// joinHostPort replaces redis-cli's two arguments "host port" at an index with one.
func joinHostPort(args []string, at int) []string {
	if at+1 < len(args) && !strings.Contains(args[at], ":") {
		if _, err := strconv.ParseUint(args[at+1], 10, 16); err == nil {
			return slices.Replace(args, at, at+2, args[at]+":"+args[at+1])
		}
	}
	return args
}

func (l *login) addresses(args []string) (_ []string, err error) {
	e, at := l.entry, min(l.entry.position, len(args))
	args = slices.Clone(args)
	switch hostFlags := e.host != "" || e.port != 0; {
	case e.url != "" && hostFlags:
		return nil, fmt.Errorf("-u cannot be combined with -h or -p")
	case e.url != "":
		args = slices.Insert(args, at, e.url)
	case hostFlags:
		args = slices.Insert(args, at, net.JoinHostPort(cmp.Or(e.host, "127.0.0.1"), strconv.Itoa(cmp.Or(e.port, session.DefaultPort))))
	default:
		args = joinHostPort(args, at)
	}
	for i := 0; i < len(args) && (e.allNodes || i <= at); i++ {
		if args[i], err = l.adopt(args[i]); err != nil {
			return nil, err
		}
		l.addrs = append(l.addrs, args[i])
	}
	return args, nil
}

// adopt takes the credentials and the TLS setting from an address that is a URL, and returns host:port.
func (l *login) adopt(address string) (string, error) {
	target, err := session.ParseTarget(address)
	if err != nil {
		return "", err
	}
	differ := func(a, b string) bool { return a != "" && b != "" && a != b }
	if differ(l.user, target.User) || differ(l.pass, target.Password) {
		return "", session.Errorf("All nodes use one login. Give it once.", "the URL of %s conflicts with the user or password given elsewhere", target.Addr)
	}
	l.user, l.pass, l.secure = cmp.Or(l.user, target.User), cmp.Or(l.pass, target.Password), l.secure || target.TLS
	return target.Addr, nil
}
