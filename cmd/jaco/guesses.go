package main

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cmd/jaco/cli"
)

// guesses maps the commands of other tools to the way to do the same with JACO.
var guesses = map[string]string{
	"apply":    "Push a signed commit, then run `jaco status --wait`. `jaco status plan` previews it.",
	"approve":  "Run `jaco audit review DEPLOYMENT --sign` in your clone of the fleet repository.",
	"backup":   "Run `jaco status backups`. To request a backup, push a signed tag backup/DEPLOYMENT/NAME.",
	"config":   "Run `jaco status plan --config DEPLOYMENT`.",
	"context":  "Run `jaco bootstrap context`.",
	"deploy":   "Push a signed commit, then run `jaco status --wait`. `jaco status plan` previews it.",
	"diff":     "Run `jaco status plan` for your working tree, or `jaco audit review` for a change that waits for approval.",
	"events":   "Run `jaco status events`.",
	"exec":     "`jaco status DEPLOYMENT/SERVICE` prints the `docker exec` line. For a one-off command, see docs/deploy/request-tags.md.",
	"init":     "Run `jaco bootstrap init`.",
	"join":     "Run `jaco bootstrap join`.",
	"logs":     "Run `jaco status logs DEPLOYMENT[/SERVICE]`.",
	"ls":       "Run `jaco status`.",
	"nodes":    "Run `jaco status nodes`.",
	"plan":     "Run `jaco status plan`.",
	"ps":       "Run `jaco status`, or `jaco status DEPLOYMENT` for its containers.",
	"restart":  "Push a signed tag restart/DEPLOYMENT/SERVICE/NAME (docs/deploy/request-tags.md).",
	"review":   "Run `jaco audit review`.",
	"rollback": "Run `jaco audit review DEPLOYMENT --rollback --hold --sign` in your clone of the fleet repository (docs/operate/on-call.md).",
	"token":    "Run `jaco bootstrap token`.",
	"up":       "Push a signed commit, then run `jaco status --wait`. `jaco status plan` previews it.",
}

// explainGuess returns an error with the right way if the first argument is a command of another tool.
func explainGuess(root *cobra.Command, args []string) error {
	if len(args) > 0 && strings.HasPrefix(args[0], cobra.ShellCompRequestCmd) { // cobra adds that command later
		return nil
	}
	root.InitDefaultHelpCmd()
	found, rest, _ := root.Find(args) // Execute reports any other error
	for i, word := range rest {
		if found == root && guesses[word] != "" && (i == 0 || root.PersistentFlags().Lookup(strings.TrimPrefix(rest[i-1], "--")) == nil) {
			return cli.WithHint(cli.Usagef("unknown command %q", word), guesses[word])
		}
	}
	return nil
}
