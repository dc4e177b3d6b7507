package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
)

// Environment variables that replace the flags for remote access.
const (
	envServer  = "JACO_SERVER"
	envToken   = "JACO_TOKEN"
	envContext = "JACO_CONTEXT"
)

// Endpoint is the daemon that the flags, the environment or the current context select. The zero
// value is the local socket.
type Endpoint struct {
	Server  string   // empty for the local socket
	origin  string   // the setting that selected the server, for messages
	context string   // the name of the context, if the server comes from a context
	token   string   // the context's token
	nodes   []string // the context's other servers
}

// SelectEndpoint applies the first of these settings that is present: --server or --context,
// --socket, JACO_SERVER or JACO_CONTEXT, and the current context.
func (g *Flags) SelectEndpoint() (Endpoint, error) {
	server, context := os.Getenv(envServer), os.Getenv(envContext)
	switch {
	case g.server != "" && g.context != "":
		return Endpoint{}, Usagef("--server cannot be combined with --context")
	case g.server != "":
		return Endpoint{Server: g.server, origin: "--server"}, nil
	case g.context != "":
		return contextEndpoint(g.context, "--context "+g.context)
	case g.Changed("context"):
		// An unset shell variable must not select another cluster.
		return Endpoint{}, Usagef("--context is empty: it must be a name from `jaco bootstrap context ls`")
	case g.Changed("server"), g.Changed("socket"):
		return Endpoint{}, nil
	case server != "" && context != "":
		return Endpoint{}, WithHint(Usagef("%s and %s are both set", envServer, envContext), "Unset one of them, or use --context.")
	case server != "":
		return Endpoint{Server: server, origin: envServer}, nil
	case context != "":
		return contextEndpoint(context, envContext+"="+context)
	}
	contexts, err := loadContexts()
	if err != nil {
		return Endpoint{}, err
	}
	return contextEndpoint(cmp.Or(contexts.Current, localContext), "the current context "+contexts.Current)
}

// contextEndpoint returns the endpoint of the named context.
func contextEndpoint(name, origin string) (Endpoint, error) {
	if name == localContext {
		return Endpoint{}, nil
	}
	contexts, err := loadContexts()
	if err != nil {
		return Endpoint{}, err
	}
	stored, err := contexts.find(name)
	return Endpoint{Server: stored.Server, origin: origin, context: name, token: stored.Token, nodes: stored.Nodes}, err
}

// RequireLocal returns an error if a remote server is selected. Commands that act on this machine
// call it, so that they never run here when the user meant another cluster.
func (g *Flags) RequireLocal() error {
	selected, err := g.SelectEndpoint()
	switch {
	case err != nil || selected.Server == "":
		return err
	case g.server != "":
		return WithHint(Usagef("this command does not support --server"), "Run it on the node itself.")
	}
	return &ExitCodeError{Code: ExitUsage, Err: &NotLocalError{selected}}
}

// IsLocal reports whether commands use the local socket.
func (g *Flags) IsLocal() bool { return g.RequireLocal() == nil }

// tokenFor returns the read token for a remote endpoint. A context's server gets only the context's
// token. If JACO_SERVER is set, JACO_TOKEN belongs to that server and no other server gets it.
func (g *Flags) tokenFor(e Endpoint) (rpc.Token, error) {
	token, owner := os.Getenv(envToken), os.Getenv(envServer)
	switch {
	case e.context != "" && g.tokenFile != "":
		return rpc.Token{}, WithHint(Usagef("--token-file requires --server: context %s has its own token", e.context),
			"To replace that token, run `jaco bootstrap context create --force`.")
	case e.context != "":
		return ParseToken(e.token, "the token of context "+e.context, cluster.TokenRead)
	case g.tokenFile != "":
		return ReadToken(g.tokenFile, g.stdin(), cluster.TokenRead)
	case token == "":
		return rpc.Token{}, WithHint(Usagef("%s requires --token-file or %s", e.origin, envToken),
			"To create a read token, run `jaco bootstrap token --read` on a node.")
	case owner != "" && owner != e.Server:
		return rpc.Token{}, WithHint(Usagef("%s belongs to %s, which differs from --server", envToken, envServer), "Use --token-file, or unset "+envServer+".")
	}
	return ParseToken(token, envToken, cluster.TokenRead)
}

// SelectsCluster reports whether the user has a token for a server, or this machine has a daemon's socket. It is for commands
// that also work without a cluster.
func (g *Flags) SelectsCluster() bool {
	selected, err := g.SelectEndpoint()
	switch {
	case err != nil:
		return true // connecting reports the error
	case selected.Server == "":
		_, err := os.Stat(g.Socket)
		return err == nil
	}
	return selected.context != "" || g.tokenFile != "" || os.Getenv(envToken) != ""
}

// hasSocket reports whether a daemon's socket may exist, even if the user cannot access it.
func (g *Flags) hasSocket() bool {
	_, err := os.Stat(g.Socket)
	return !errors.Is(err, fs.ErrNotExist)
}

// ParseToken parses a token of the given kind. Errors start with origin, and never contain the token.
func ParseToken(text, origin string, kind cluster.TokenKind) (rpc.Token, error) {
	token, err := rpc.ParseToken(text)
	if err == nil {
		err = token.WantKind(kind)
	}
	if err != nil {
		return rpc.Token{}, fmt.Errorf("%s: %w", origin, err)
	}
	return token, nil
}
