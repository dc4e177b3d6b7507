package cli

import (
	"net"
	"strings"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
)

// NotLocalError is returned by a command that acts on the local node, if a context or a variable selects a remote
// server.
type NotLocalError struct{ selected Endpoint }

func (e *NotLocalError) Error() string {
	return "this command acts only on the local node, but " + e.selected.origin + " selects a remote server\n" +
		"To act on this machine, use `--context local`."
}

// SSHCommand returns a command line that runs jaco with args on a node. It names the selected server only if anyNode
// is set. Otherwise the user must choose the node, as for a join or a recovery.
func (e *NotLocalError) SSHCommand(args []string, anyNode bool) string {
	server, _, _ := strings.Cut(e.selected.Server, ",")
	host, _, err := net.SplitHostPort(server)
	if err != nil || !anyNode || rpc.IsURL(server) {
		host = "NODE"
	}
	words := []string{"ssh", "root@" + status.ShellQuote(host), "jaco"}
	for i, arg := range args {
		isContextFlag := arg == "--context" || strings.HasPrefix(arg, "--context=")
		isContextValue := i > 0 && args[i-1] == "--context"
		if !isContextFlag && !isContextValue {
			words = append(words, status.ShellQuote(status.ShellQuote(arg))) // the node's shell parses the words again
		}
	}
	return strings.Join(words, " ")
}
