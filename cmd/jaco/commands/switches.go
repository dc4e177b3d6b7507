package commands

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// switchValue hides the method IsBoolFlag of a boolean flag, for which pflag prints "[=true|false]".
type switchValue struct{ pflag.Value }

// ShortenSwitches makes the usage of the flags that cmd defines or inherits print a switch as "--sign".
// The flags still accept a value.
func ShortenSwitches(cmd *cobra.Command) {
	shorten := func(f *pflag.Flag) {
		if f.Value.Type() == "bool" {
			f.Value = switchValue{f.Value}
		}
	}
	cmd.LocalFlags().VisitAll(shorten)
	cmd.InheritedFlags().VisitAll(shorten)
}

// shortenSwitchesInUsage calls ShortenSwitches whenever a usage is printed, because cobra adds some flags only when it
// runs a command.
func shortenSwitchesInUsage(root *cobra.Command) {
	printUsage := root.UsageFunc()
	root.SetUsageFunc(func(cmd *cobra.Command) error {
		ShortenSwitches(cmd)
		return printUsage(cmd)
	})
}
