package main

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/spf13/cobra"
)

var contextNamePattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]{0,62}$`)

func newContext(global *globalFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "context",
		Short: "Manage named servers and their read tokens on this machine",
		Long: `A context stores a server and its read token under a name. The built-in context
"local" is this machine's socket.

A command uses the first of these settings that is present:

  1. --server or --context
  2. --socket
  3. JACO_SERVER (with JACO_TOKEN) or JACO_CONTEXT
  4. the context that "jaco bootstrap context use" selected`,
		Args: usageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newContextCreate(global), newContextUse(global), newContextList(global), newContextRemove())
	return cmd
}

func newContextCreate(global *globalFlags) *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use:     "create NAME --server SERVER --token-file FILE",
		Short:   "Store a server and its read token",
		Example: "  jaco bootstrap context create prod --server 10.0.0.1:7000 --token-file -",
		Args:    usageArgs(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			name := args[0]
			switch {
			case name == localContext:
				return usagef("context %s is built in: choose another name", name)
			case !contextNamePattern.MatchString(name):
				return usagef("invalid context name: must be up to 63 letters, digits, dots, dashes and underscores, and start with a letter or digit")
			case global.server == "":
				return usagef("--server is required")
			}
			token, err := global.checkRemote(endpoint{server: global.server, origin: "--server"})
			if err != nil {
				return err
			}
			err = updateContexts(func(f *contextFile) error {
				if _, exists := f.Contexts[name]; exists && !force {
					return withHint(fmt.Errorf("context %s already exists", name), "Use --force to replace it.")
				}
				f.Contexts[name] = storedContext{Server: global.server, Token: token.Text()}
				return nil
			})
			if err != nil {
				return err
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "Stored context %s. To make it the current context, run `jaco bootstrap context use %s`.\n", name, name)
			return err
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "replace an existing context")
	return cmd
}

func newContextUse(global *globalFlags) *cobra.Command {
	return &cobra.Command{
		Use:   "use NAME",
		Short: "Set the current context",
		Args:  usageArgs(cobra.ExactArgs(1)),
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
			if selected, err := global.selectEndpoint(); err != nil || selected.contextName() != name {
				fmt.Fprintf(cmd.ErrOrStderr(), "Warning: %s, %s and flags override the current context.\n", envServer, envContext)
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "The current context is now %s.\n", name)
			return err
		},
	}
}

// contextName returns the name of the endpoint's context, or "" if --server or JACO_SERVER selected
// the endpoint.
func (e endpoint) contextName() string {
	if e.server == "" {
		return localContext
	}
	return e.context
}

func newContextList(global *globalFlags) *cobra.Command {
	return &cobra.Command{
		Use:     "ls",
		Aliases: []string{"list"},
		Short:   "List the contexts, and mark the context in use",
		Args:    usageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			contexts, err := loadContexts()
			if err != nil {
				return err
			}
			var inUse string
			if selected, err := global.selectEndpoint(); err != nil {
				fmt.Fprintf(cmd.ErrOrStderr(), "Warning: %v\n", err)
			} else if inUse = selected.contextName(); inUse == "" {
				fmt.Fprintf(cmd.ErrOrStderr(), "Warning: %s overrides the current context.\n", selected.origin)
			}
			t := newTable(cmd.OutOrStdout(), "NAME", "SERVER")
			for _, name := range append([]string{localContext}, slices.Sorted(maps.Keys(contexts.Contexts))...) {
				server := cmp.Or(contexts.Contexts[name].Server, global.socket)
				if name == inUse {
					name += " *"
				}
				t.add(textCell(name), textCell(server))
			}
			return t.flush()
		},
	}
}

func newContextRemove() *cobra.Command {
	return &cobra.Command{
		Use:     "rm NAME",
		Aliases: []string{"remove"},
		Short:   "Remove a context, without revoking its token",
		Args:    usageArgs(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			name := args[0]
			err := updateContexts(func(f *contextFile) error {
				switch name {
				case localContext:
					return usagef("context %s is built in and cannot be removed", name)
				case f.Current:
					return withHint(fmt.Errorf("context %s is the current context", name), "First run `jaco bootstrap context use local`, or select another context.")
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
