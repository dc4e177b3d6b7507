package cli

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
)

var contextNamePattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]{0,62}$`)

// ContextCommand returns the command "bootstrap context".
func ContextCommand(global *Flags) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "context",
		Short: "Manage named servers and their read tokens on this machine",
		Long: `A context stores a server and its read token under a name. The built-in context
"local" is this machine's socket.

A command uses the first of these settings that is present:

  1. --server or --context
  2. --socket
  3. JACO_SERVER (with JACO_TOKEN) or JACO_CONTEXT
  4. the context that "jaco bootstrap context use" selected

The first context is selected when you create it, unless this machine is a node.`,
		Args: UsageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newContextCreate(global), newContextUse(global), newContextList(global), newContextRemove())
	return cmd
}

func newContextCreate(global *Flags) *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use:     "create NAME --server SERVER --token-file FILE",
		Short:   "Store a server and its read token",
		Example: "  jaco bootstrap context create prod --server 10.0.0.1:7000 --token-file -",
		Args:    UsageArgs(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			name := args[0]
			switch {
			case name == localContext:
				return Usagef("context %s is built in: choose another name", name)
			case !contextNamePattern.MatchString(name):
				return Usagef("invalid context name: must be up to 63 letters, digits, dots, dashes and underscores, and start with a letter or digit")
			case global.server == "":
				return Usagef("--server is required")
			}
			endpoint := Endpoint{Server: global.server, origin: "--server"}
			if hasToken := global.tokenFile != "" || os.Getenv(envToken) != ""; force && !hasToken {
				stored, _ := contextEndpoint(name, endpoint.origin) // checkRemote asks for a token if there is no such context
				if stored.token != "" {
					endpoint.context, endpoint.token = name, stored.token
				}
			}
			token, err := global.checkRemote(endpoint)
			if err != nil {
				return err
			}
			isCurrent := false
			err = updateContexts(func(f *contextFile) error {
				if _, exists := f.Contexts[name]; exists && !force {
					return WithHint(fmt.Errorf("context %s already exists", name), "Use --force to replace it.")
				}
				f.Contexts[name] = storedContext{Server: global.server, Token: token.Text()}
				if len(f.Contexts) == 1 && !global.hasSocket() {
					f.Current = name
				}
				isCurrent = f.Current == name
				return nil
			})
			if err != nil {
				return err
			}
			if isCurrent {
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "Stored context %s. It is the current context.\n", name)
				return err
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "Stored context %s. To make it the current context, run `jaco bootstrap context use %s`.\n", name, name)
			return err
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "replace an existing context, and keep its token unless you give another")
	return cmd
}

func newContextUse(global *Flags) *cobra.Command {
	return &cobra.Command{
		Use:   "use NAME",
		Short: "Set the current context",
		Args:  UsageArgs(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			name := args[0]
			err := updateContexts(func(f *contextFile) error {
				if name == localContext {
					f.Current = ""
					return nil
				}
				f.Current = name
				_, err := f.find(name)
				return err
			})
			if err != nil {
				return err
			}
			if selected, err := global.SelectEndpoint(); err != nil || selected.contextName() != name {
				fmt.Fprintf(cmd.ErrOrStderr(), "Warning: %s, %s and flags override the current context.\n", envServer, envContext)
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "The current context is now %s.\n", name)
			return err
		},
	}
}

// contextName returns the name of the endpoint's context, or "" if --server or JACO_SERVER selected
// the endpoint.
func (e Endpoint) contextName() string {
	if e.Server == "" {
		return localContext
	}
	return e.context
}

func newContextList(global *Flags) *cobra.Command {
	return &cobra.Command{
		Use:     "ls",
		Aliases: []string{"list"},
		Short:   "List the contexts, and mark the context in use",
		Args:    UsageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			contexts, err := loadContexts()
			if err != nil {
				return err
			}
			var inUse string
			if selected, err := global.SelectEndpoint(); err != nil {
				fmt.Fprintf(cmd.ErrOrStderr(), "Warning: %v\n", err)
			} else if inUse = selected.contextName(); inUse == "" {
				fmt.Fprintf(cmd.ErrOrStderr(), "Warning: %s overrides the current context.\n", selected.origin)
			}
			t := terminal.NewTable(cmd.OutOrStdout(), "NAME", "SERVER")
			for _, name := range append([]string{localContext}, slices.Sorted(maps.Keys(contexts.Contexts))...) {
				server := cmp.Or(contexts.Contexts[name].Server, global.Socket)
				if name == inUse {
					name += " *"
				}
				t.Add(terminal.TextCell(name), terminal.TextCell(server))
			}
			return t.Flush()
		},
	}
}

func newContextRemove() *cobra.Command {
	return &cobra.Command{
		Use:     "rm NAME",
		Aliases: []string{"remove"},
		Short:   "Remove a context, without revoking its token",
		Args:    UsageArgs(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			name := args[0]
			err := updateContexts(func(f *contextFile) error {
				switch name {
				case localContext:
					return Usagef("context %s is built in and cannot be removed", name)
				case f.Current:
					return WithHint(fmt.Errorf("context %s is the current context", name), "First run `jaco bootstrap context use local`, or select another context.")
				}
				_, err := f.find(name)
				delete(f.Contexts, name)
				return err
			})
			if err != nil {
				return err
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "Removed context %s. Its token stays valid until it expires or is revoked.\n", name)
			return err
		},
	}
}
