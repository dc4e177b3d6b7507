package stage

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// Member is a handle to one node of a cluster that reports failures to the test T. All handles to a
// node share the same Daemon.
type Member struct {
	T rig.TB
	*rig.Daemon
}

// Name returns the node's name.
func (m Member) Name() string { return m.Node.Name }

// Server returns the address of the node's control port on the LAN.
func (m Member) Server() string { return m.Node.Address.String() + ":7000" }

// WebhookAddress returns the address of the node's webhook listener on the LAN.
func (m Member) WebhookAddress() string { return webhookAddress(m.Node) }

func webhookAddress(node *rig.Node) string { return node.Address.String() + ":9000" }

// Jaco runs jaco on the node and returns its standard output. It fails the test if the command
// fails.
func (m Member) Jaco(args ...string) string {
	m.T.Helper()
	out, err := m.Run(m.T.Context(), args...)
	if err != nil {
		m.T.Fatal(fmt.Sprintf("%s: jaco %s: %v\n%s\n%s", m.Name(), strings.Join(args, " "), err, out, m.Tail(25)))
	}
	return out
}

// JacoFails runs jaco on the node and returns its standard output followed by its standard error.
// It fails the test unless the command exits with the given code.
func (m Member) JacoFails(code int, args ...string) string {
	m.T.Helper()
	out, err := m.Run(m.T.Context(), args...)
	if got := rig.ExitCode(err); got != code {
		m.T.Fatal(fmt.Sprintf("%s: jaco %s ended with %d, want %d: %v\n%s\n%s", m.Name(), strings.Join(args, " "), got, code, err, out, m.Tail(25)))
	}
	if failed, ok := errors.AsType[*rig.CommandError](err); ok {
		out += failed.Stderr
	}
	return out
}

// Converge runs "jaco status --wait", which fetches the repository and waits until its head is
// deployed.
func (m Member) Converge() {
	m.T.Helper()
	m.Jaco("status", "--wait", "--timeout", "90s")
}

// Status returns the cluster status as reported by this node.
func (m Member) Status() *status.Status {
	m.T.Helper()
	st, err := m.TryStatus(m.T.Context())
	if err != nil {
		m.T.Fatal(err)
	}
	return st
}

// statusTimeout limits the wait for a node's status.
const statusTimeout = 5 * time.Second

// TryStatus is like Status, but returns an error if the daemon is down or paused. It makes the same
// RPC as the CLI from this process, because starting a process for every poll would take CPU from
// the work that the test is waiting for.
func (m Member) TryStatus(ctx context.Context) (_ *status.Status, err error) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	client, err := rpc.DialSocket(m.Socket)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, client.Close()) }()
	return client.Status(ctx)
}

// Eventually waits for a condition on this node's status.
func (m Member) Eventually(within time.Duration, desc string, cond func(*status.Status) (bool, string)) {
	m.T.Helper()
	rig.Eventually(m.T, within, m.Name()+": "+desc, func(ctx context.Context) (bool, string) {
		st, err := m.TryStatus(ctx)
		if err != nil {
			return false, err.Error()
		}
		return cond(st)
	}, m.Daemon)
}

// Containers lists the cluster's containers on this node. It queries the engine directly.
func (m Member) Containers() []rig.Container {
	m.T.Helper()
	return rig.Must[[]rig.Container](m.T)(m.Node.Engine.Containers(m.T.Context(), containerLabel))
}

// containerLabel is set on every container that JACO manages.
const containerLabel = "sh.jaco.cluster"

// Obey runs a command line that jaco has printed in a clone, and adds --yes to its --sign. Any jaco in the
// line talks to this node. It returns the standard output, and fails the test if the command fails.
func (m Member) Obey(clone *rig.Repo, line string) string {
	m.T.Helper()
	jaco := rig.Must[string](m.T)(rig.Bin("jaco"))
	script := fmt.Sprintf(`jaco() { %q --socket %q "$@"; }; %s`, jaco, m.Socket, WithYes(line))
	out, err := clone.Shell(m.T.Context(), script)
	if err != nil {
		m.T.Fatal(fmt.Sprintf("the printed command does not work: %s\n%v\n%s", line, err, out))
	}
	return out
}

// PrintedCommand returns the first line of jaco's output that is a command for a signer, or "".
func PrintedCommand(out string) string {
	for line := range strings.Lines(out) {
		line = strings.TrimPrefix(strings.TrimSpace(line), "To approve it, run: ")
		if strings.HasPrefix(line, "git ") || strings.HasPrefix(line, "jaco audit review ") {
			return line
		}
	}
	return ""
}
