package preflight

import (
	"context"
	"time"
)

const (
	// clockFault is the clock difference at which a node rejects valid commits. clockWarning is the
	// difference at which `jaco status` shows a warning.
	clockFault   = 5 * time.Minute
	clockWarning = 5 * time.Second
)

// checkServer checks connectivity between this machine and a member in both directions, and
// compares their clocks.
func checkServer(_ context.Context, _ *Host, node *Node) []Finding {
	const check = "server"
	s := node.Server
	if s == nil {
		return nil
	}
	if s.Problem != nil {
		return newFindings(check, Fault, "", "%v", s.Problem)
	}
	if !s.Asked {
		return newFindings(check, OK, "", "%s is reachable; add --token-file to also check its clock and the connection back to this machine", s.Address)
	}
	all := newFindings(check, OK, "", "%s is reachable", s.Address)
	off := s.Behind.Abs().Round(time.Second)
	how := "behind"
	if s.Behind < 0 {
		how = "ahead of"
	}
	switch {
	case off >= clockFault:
		all = append(all, newFindings("clock", Fault, "timedatectl set-ntp true",
			"this machine's clock is %s %s the clock of %s, so the node would refuse valid commits; correct it, or run", off, how, s.Address)...)
	case off >= clockWarning:
		all = append(all, newFindings("clock", Warning, "timedatectl set-ntp true", "this machine's clock is %s %s the clock of %s; run", off, how, s.Address)...)
	}
	switch {
	case s.Seen == "":
		return append(all, newFindings(check, Warning, "", "the jacod at %s is too old to test the connection back to this machine", s.Address)...)
	case s.Unreached != "":
		return append(all, newFindings(check, Fault, "", "%s cannot reach this machine's control port at %s (%s): open the port in all firewalls between them",
			s.Address, s.Seen, s.Unreached)...)
	case s.Seen != node.Address.String():
		return append(all, newFindings(check, Warning, "",
			"%s sees this machine as %s, but the node will advertise %s: check that other nodes can reach that address, or set advertise_address in %s",
			s.Address, s.Seen, node.Address, node.ConfigFile)...)
	}
	return append(all, newFindings(check, OK, "", "%s can reach this machine at %s", s.Address, s.Seen)...)
}
