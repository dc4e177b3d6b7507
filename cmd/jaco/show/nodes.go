package show

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
)

// renderNodes prints the cluster's warnings and the node table. Wide output adds troubleshooting
// columns and the peer table.
func renderNodes(out io.Writer, st *status.Status, wide bool) error {
	renderWarnings(out, &st.Cluster)
	if len(st.Cluster.Warnings) > 0 {
		fmt.Fprintln(out)
	}
	header := []string{"NAME", "STATE", "ROLE", "AVAILABILITY", "REPLICAS", "ACCEPTED", "LAG", "VERSION"}
	if wide {
		header = append(header, "ADDRESS", "LABELS", "HEARTBEAT", "CLOCK", "PRESSURE", "WIREGUARD", "FIREWALL", "CPU", "MEMORY", "DISK")
	}
	t := terminal.NewTable(out, header...)
	t.MayOmit(wide, "VERSION", "REPLICAS", "LAG", "ACCEPTED")
	for i := range st.Nodes {
		n := &st.Nodes[i]
		row := []terminal.Cell{
			terminal.TextCell(n.Name),
			nodeCell(n.State),
			terminal.TextCell(n.Role),
			terminal.TextCell(availability(n)),
			terminal.TextCell(fmt.Sprint(n.Replicas)),
			terminal.TextCell(terminal.RevisionText(n.Accepted, wide)),
			terminal.TextCell(lag(n.Lag)),
			terminal.TextCell(n.Version),
		}
		if wide {
			row = append(row,
				terminal.TextCell(n.Address),
				terminal.TextCell(labels(n.Labels)),
				terminal.TextCell(seconds(n.HeartbeatAge, "")),
				terminal.TextCell(seconds(n.ClockOffset, "+")),
				terminal.TextCell(pressure(n)),
				terminal.TextCell(n.WireGuard),
				firewallCell(n.Firewall),
				usedCell(n.Resources.CPU),
				usedCell(n.Resources.Memory),
				usedCell(n.Resources.Disk),
			)
		}
		t.Add(row...)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	for i := range st.Nodes {
		newProblemWriter(out, wide).node(st, &st.Nodes[i])
	}
	if !wide {
		return nil
	}
	return renderPeers(out, st)
}

// node prints a node's reason and problem. Wide output has the full reasons in place of the problem.
func (w problemWriter) node(st *status.Status, n *status.Node) {
	if n.Reason == "" {
		return
	}
	fmt.Fprintln(w.out)
	p := st.NodeProblem(n)
	if p == nil || w.wide || n.State != cluster.NodeDown {
		w.text("", "    ", n.Name+": "+n.ShortReason())
	}
	switch {
	case p == nil:
	case !w.wide:
		w.problem(n.Name, p)
	case n.Drain != nil:
		for _, stay := range n.Drain.Stays {
			w.text("  ", "    ", st.Cluster.DisplayName(stay.Replica)+" cannot move: "+stay.Reason)
		}
	}
}

// availability returns a node's availability, or "drained" once its drain has finished.
func availability(n *status.Node) string {
	if n.Drain != nil && n.Drain.Done {
		return "drained"
	}
	return n.Availability
}

// renderPeers prints each node's connections to its peers. It prints nothing if no node has
// reported any.
func renderPeers(out io.Writer, st *status.Status) error {
	t := terminal.NewTable(out, "NODE", "PEER", "WIREGUARD", "HANDSHAKE", "RTT", "MTU", "REASON")
	for i := range st.Nodes {
		for _, p := range st.Nodes[i].Peers {
			t.Add(
				terminal.TextCell(st.Nodes[i].Name),
				terminal.TextCell(p.Node),
				terminal.TextCell(p.Mode),
				terminal.TextCell(handshake(p.HandshakeAge)),
				terminal.TextCell(roundTrip(p.RTT)),
				terminal.TextCell(mtu(p.MTU)),
				t.Reason(st.Nodes[i].Name+" to "+p.Node, p.Reason),
			)
		}
	}
	if len(t.Rows) == 1 {
		return nil
	}
	fmt.Fprintln(out)
	return t.Flush()
}

// firewallCell shows the generation of a node's firewall rules, or "not ready". The node's reason
// column gives the cause.
func firewallCell(f *edgestate.FirewallStatus) terminal.Cell {
	switch {
	case f == nil:
		return terminal.TextCell("")
	case !f.Ready:
		return terminal.Cell{Text: "not ready", Colour: terminal.Red}
	}
	return terminal.Cell{Text: fmt.Sprintf("ready (generation %d)", f.Generation), Colour: terminal.Green}
}

// usedCell shows the used percentage of a resource, or a dash if it is unknown.
func usedCell[N int64 | float64](amount *status.Amount[N]) terminal.Cell {
	if amount == nil {
		return terminal.TextCell("")
	}
	return terminal.TextCell(fmt.Sprintf("%.0f%%", amount.Percent()))
}

// handshake formats the age of a WireGuard handshake, given in seconds. A negative age means never.
func handshake(age float64) string {
	if age < 0 {
		return "never"
	}
	return (time.Duration(age) * time.Second).String() + " ago"
}

// roundTrip formats a round-trip time. It returns "" for 0, which means that the peer did not
// respond.
func roundTrip(ms float64) string {
	if ms == 0 {
		return ""
	}
	return fmt.Sprintf("%.2f ms", ms)
}

// mtu formats a measured MTU. It returns "" for 0, which means that no probe got through.
func mtu(bytes int) string {
	if bytes == 0 {
		return ""
	}
	return fmt.Sprint(bytes)
}

func nodeCell(s cluster.NodeState) terminal.Cell {
	switch s {
	case cluster.NodeReady:
		return terminal.Cell{Text: string(s), Colour: terminal.Green}
	case cluster.NodeSuspect:
		return terminal.Cell{Text: string(s), Colour: terminal.Yellow}
	default:
		return terminal.Cell{Text: string(s), Colour: terminal.Red}
	}
}

// lag formats a node's lag in raft entries, or returns "" if it is unknown.
func lag(entries *uint64) string {
	if entries == nil {
		return ""
	}
	return fmt.Sprint(*entries)
}

// seconds formats a number of seconds as a duration, or returns "" for nil. The parameter plus is
// the prefix for a positive value.
func seconds(s *float64, plus string) string {
	if s == nil {
		return ""
	}
	d := time.Duration(*s * float64(time.Second)).Round(time.Millisecond)
	if d <= 0 {
		plus = ""
	}
	return plus + d.String()
}

// pressure formats a node's CPU and memory pressure, omitting unknown values.
func pressure(n *status.Node) string {
	var parts []string
	for _, p := range []struct {
		name    string
		percent *float64
	}{{"cpu", n.CPUPressure}, {"memory", n.MemoryPressure}} {
		if p.percent != nil {
			parts = append(parts, fmt.Sprintf("%s %g%%", p.name, *p.percent))
		}
	}
	return strings.Join(parts, ", ")
}

func labels(m map[string]string) string {
	pairs := make([]string, 0, len(m))
	for k, v := range m {
		pairs = append(pairs, k+"="+v)
	}
	slices.Sort(pairs)
	return strings.Join(pairs, ",")
}
