// Package preflight checks a machine for problems that would keep a node from working, and suggests
// commands that fix them. It never changes the machine.
//
// Each check takes a Host, which tests can fake, and a Node, which describes the node's
// configuration.
package preflight

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"strings"
	"text/tabwriter"
	"time"
)

// Level is the severity of a finding.
type Level string

const (
	// OK means that no action is needed.
	OK Level = "ok"
	// Warning means that the node works, but with limitations or not in every cluster.
	Warning Level = "warning"
	// Fault means that the node cannot work.
	Fault Level = "error"
)

// Finding is one result of a check.
type Finding struct {
	Check string `json:"check"` // rights, config, engine, port, firewall, address, pool, clock, data, server
	Level Level  `json:"level"`
	Text  string `json:"text"`
	// Command is a shell command that fixes the problem or helps to diagnose it, or "" if there is
	// none.
	Command string `json:"command"`
	// Others is true if the problem affects other nodes.
	Others bool `json:"-"`
}

// OtherNodes is the value of Port.From for ports that other nodes connect to.
const OtherNodes = "other nodes"

// String implements fmt.Stringer.
func (f Finding) String() string {
	if f.Command == "" {
		return f.Text
	}
	return f.Text + ": " + f.Command
}

// Host gives the checks access to the machine.
type Host struct {
	Files fs.FS // the root file system
	// Command runs a program and returns its output. The error wraps exec.ErrNotFound if the
	// program does not exist.
	Command func(ctx context.Context, name string, args ...string) (string, error)
	// Engine queries the Docker Engine at the given address.
	Engine func(ctx context.Context, address string) (Engine, error)
	// Routes describes the routes that overlap pool.
	Routes func(pool netip.Prefix) ([]string, error)
	// ClockSynced reports whether the system clock is synchronized, for example by NTP.
	ClockSynced func() (bool, error)
}

// Engine holds the fields of Docker's /info response that the checks use.
type Engine struct {
	Version     string `json:"ServerVersion"`
	LiveRestore bool   `json:"LiveRestoreEnabled"`
	Swarm       struct {
		LocalNodeState string `json:"LocalNodeState"`
	} `json:"Swarm"`
}

// Port is a port that the node listens on.
type Port struct {
	Protocol string // tcp or udp
	Address  netip.AddrPort
	Setting  string // jacod.yaml field that changes the port; "" if it is fixed
	Need     Level  // severity if another process uses the port
	For      string // feature that needs the port
	From     string // remote clients of the port; "" if there are none
	// Shared is set if another process may keep the port until a cutover.
	Shared bool
	// Control is set for the control port.
	Control bool
}

// Node describes the node's configuration and state, against which the machine is checked.
type Node struct {
	ConfigFile string
	// Unloaded is true if jacod is running with other settings than those in ConfigFile.
	Unloaded  bool
	Engine    string // Docker Engine address
	Interface string // WireGuard interface name
	Ports     []Port
	// Address is the address to advertise. If no address can be chosen, AddressProblem holds the
	// reason.
	Address        netip.Addr
	AddressProblem error
	// Alternatives are the other addresses that are as suitable as Address.
	Alternatives []netip.Addr
	// Public lists the public addresses at which the control port answers.
	Public []netip.Addr
	// Networks are the machine's private subnets. Peers are the addresses of the other members.
	Networks []netip.Prefix
	Peers    []netip.Addr
	// Known is the address that the cluster has recorded for the node, or the zero Addr if the node
	// is not a member yet. Here is true if a local interface has that address.
	Known netip.Addr
	Here  bool
	// Pool is the address range for containers. Fixed is true if the cluster already uses this
	// range, so that init cannot pick another range.
	Pool  netip.Prefix
	Fixed bool
	// Server is the member through which the node will join, or nil.
	Server *Server
	// DataDir is the data directory. Data is the reason why this version of jacod cannot read the
	// directory, or nil.
	DataDir string
	Data    error
}

// Server is the result of contacting a cluster member.
type Server struct {
	Address string // host:port
	Problem error  // why the member could not be contacted
	// Asked is true if the fields below were queried, which requires a join token.
	Asked  bool
	Behind time.Duration // how far this machine's clock is behind the member's
	// Advertised is the address that a join would advertise, or zero if the connections were not tested.
	Advertised netip.Addr
	// PathProblem is the connection between this machine and a member that prevents a join, or nil.
	PathProblem error
	Warnings    []string
}

// Run runs all checks. A check runs early if its failure can explain the failures of other checks.
func Run(ctx context.Context, host Host, node Node) []Finding {
	var all []Finding
	for _, check := range []func(context.Context, *Host, *Node) []Finding{
		checkRights, checkConfig, checkData, checkEngine, checkPorts, checkAddress, checkPool, checkFirewall, checkClock, checkServer,
	} {
		all = append(all, check(ctx, &host, &node)...)
	}
	return all
}

// Err joins all findings of level Fault into one error. It returns nil if there are none.
func Err(findings []Finding) error {
	var errs []error
	for _, f := range findings {
		if f.Level == Fault {
			errs = append(errs, fmt.Errorf("%s: %s", f.Check, f))
		}
	}
	return errors.Join(errs...)
}

// ForOthers summarizes the findings to report to the cluster, or returns "" if there are none. It
// omits findings about the engine and the address, because every node reports those separately and sooner.
func ForOthers(findings []Finding) string {
	var texts []string
	for _, f := range findings {
		if f.Check != "engine" && f.Check != "address" && (f.Level == Fault || f.Others && f.Level != OK) {
			texts = append(texts, f.String())
		}
	}
	return strings.Join(texts, "; ")
}

// Text formats findings as a table with one line each.
func Text(findings []Finding) string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	for _, f := range findings {
		fmt.Fprintf(w, "%s\t%s\t%s\n", f.Level, f.Check, f)
	}
	_ = w.Flush() // writing to memory cannot fail
	return b.String()
}

func newFindings(check string, level Level, command, format string, args ...any) []Finding {
	return []Finding{{Check: check, Level: level, Text: fmt.Sprintf(format, args...), Command: command}}
}
