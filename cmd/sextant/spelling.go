package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// flagAliases maps the flag names of redis-cli and valkey-cli to ours. Their other --cluster-NAME
// flags are our --NAME.
var flagAliases = map[string]string{
	"cluster-timeout":     "key-timeout",
	"simulate":            "dry-run",
	"slave":               "replica",
	"master-id":           "replica-of",
	"primary-id":          "replica-of",
	"only-masters":        "only-primaries",
	"use-empty-primaries": "use-empty-masters",
	"password":            "pass",
}

func canonicalFlag(_ *pflag.FlagSet, name string) pflag.NormalizedName {
	short := strings.TrimPrefix(name, "cluster-")
	return pflag.NormalizedName(cmp.Or(flagAliases[name], flagAliases[short], short))
}

// impliedFlag accepts a redis-cli flag that asks for what the command always does.
func impliedFlag(c *cobra.Command, name, shorthand string) {
	c.Flags().BoolP(name, shorthand, false, "")
	c.Flags().Lookup(name).Hidden = true
}

// exclusiveFlags makes c refuse a and b together, with a clearer message than cobra's. It sets c.PreRunE.
func exclusiveFlags(c *cobra.Command, a, b string) {
	c.MarkFlagsMutuallyExclusive(a, b) // for shell completion
	c.PreRunE = func(c *cobra.Command, _ []string) error {
		if c.Flags().Changed(a) && c.Flags().Changed(b) {
			return fmt.Errorf("--%s cannot be combined with --%s", a, b)
		}
		return nil
	}
}

// beginsWithClientFlag reports whether args begin with a flag of redis-cli that is not a server directive.
func beginsWithClientFlag(args []string) bool {
	for len(args) > 2 && (args[0] == "--user" || args[0] == "--port") { // both programs have these
		args = args[2:]
	}
	return len(args) > 0 && slices.Contains([]string{"-a", "-c", "-u", "-p", "--pass", "--askpass", "--tls"}, args[0])
}

// verbFirst turns redis-cli's order, "FLAGS --cluster VERB ARGS", into "cluster VERB FLAGS ARGS".
func verbFirst(args []string) []string {
	at := slices.Index(args, "--cluster")
	if at < 0 && beginsWithClientFlag(args) { // after a server directive, "cluster" is a value
		at = slices.Index(args, "cluster")
	}
	if at < 0 || at+1 == len(args) || !strings.HasPrefix(args[0], "-") {
		return args
	}
	return slices.Concat([]string{"cluster", args[at+1]}, args[:at], args[at+2:])
}

// flagError rewords a parsing error without the offending text, which may be a misplaced password.
func flagError(_ *cobra.Command, err error) error {
	if e, ok := errors.AsType[*pflag.ValueRequiredError](err); ok && e.GetFlag().Shorthand == "h" {
		return pflag.ErrHelp // -h without a host
	}
	if e, ok := errors.AsType[*pflag.InvalidValueError](err); ok {
		if e.GetFlag().Value.Type() == "func" { // our own message, which must not quote the value
			return fmt.Errorf("invalid argument for --%s: %w", e.GetFlag().Name, e.Unwrap())
		}
		kinds := map[string]string{"bool": "true or false", "duration": "a duration such as 30s or 5m", "stringToString": "NAME=VALUE pairs",
			"period": "a period such as 90m, 36h or 7d", "time": "latest, or a time such as 2027-01-31T12:00:05Z"}
		return fmt.Errorf("invalid argument for --%s: expected %s", e.GetFlag().Name, cmp.Or(kinds[e.GetFlag().Value.Type()], "a number"))
	}
	if e, ok := errors.AsType[*pflag.NotExistError](err); ok && e.GetSpecifiedShortnames() != "" {
		return fmt.Errorf("unknown flag: -%.1s (put -- before arguments that begin with a dash)", e.GetSpecifiedShortnames())
	}
	if _, ok := errors.AsType[*pflag.InvalidSyntaxError](err); ok {
		return errors.New("bad flag syntax: expected --name or --name=value")
	}
	return err
}

// redact removes the credentials of any URL among args from a message.
func redact(message string, args []string) string {
	for _, arg := range args {
		_, rest, _ := strings.Cut(arg, "://")
		if at := strings.LastIndexByte(rest, '@'); at > 0 {
			quoted := strconv.Quote(rest[:at+1])
			message = strings.NewReplacer(rest[:at+1], "***@", quoted[1:len(quoted)-1], "***@").Replace(message)
		}
	}
	return message
}
