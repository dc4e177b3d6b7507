// Package cli holds the code that the commands of jaco share: the global flags, the connection to a node and
// the stored contexts, exit codes, output formats, and access to the user's clone. The packages of the
// commands import it, and it imports none of them.
package cli

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
)

// Flags holds the flags that all commands share.
type Flags struct {
	Socket string
	// Flags for remote read access.
	server    string
	tokenFile string
	CAHash    string
	context   string

	stdin   func() io.Reader
	Changed func(flag string) bool // reports whether the command line has the global flag

	// Fetcher fetches for the whole run.
	Fetcher localgit.Fetcher

	checkVersion func(nodeVersion string) error // see newVersionCheck
}

// AddTo registers the flags on the root command.
func (g *Flags) AddTo(root *cobra.Command) {
	g.stdin, g.Changed = root.InOrStdin, root.PersistentFlags().Changed
	g.Fetcher.Stderr = root.ErrOrStderr
	g.checkVersion = newVersionCheck(root)
	root.PersistentFlags().StringVar(&g.Socket, "socket", "/run/jaco/jaco.sock", "`path` of the local jacod socket")
	root.PersistentFlags().StringVar(&g.server, "server", "",
		"read from the node at `HOST:PORT` (or several, with commas), or from the dashboard at https://DOMAIN (default $JACO_SERVER)")
	root.PersistentFlags().StringVar(&g.tokenFile, "token-file", "", "read token `file` for --server, or - for stdin (default: the token in $JACO_TOKEN)")
	root.PersistentFlags().StringVar(&g.context, "context", "", "use the server and token of the context with this `name` (default $JACO_CONTEXT)")
	root.PersistentFlags().StringVar(&g.CAHash, "ca-hash", "", "expected SHA-256 `hash` of the cluster's CA, for --server or --bundle")
}
