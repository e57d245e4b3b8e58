package main

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// plainValue hides the method IsBoolFlag, for which pflag prints [=true|false] after a flag.
type plainValue struct{ pflag.Value }

// showSwitchesPlainly makes the help of root and its subcommands list a Boolean flag by its name alone.
func showSwitchesPlainly(root *cobra.Command) {
	usage := root.UsageFunc()
	root.SetUsageFunc(func(c *cobra.Command) error {
		c.LocalFlags() // adds the inherited flags to Flags
		c.Flags().VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() == "bool" {
				f.Value = plainValue{f.Value}
			}
		})
		return usage(c)
	})
}
