package preflight

import (
	"context"
	"time"
)

const (
	// clockFault is the clock difference at which a node rejects valid commits. clockWarning is the
	// difference at which status reports it.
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
		return newFindings(check, OK, "", "%s answers; with --token-file it is asked for the way back and for its clock", s.Address)
	}
	all := newFindings(check, OK, "", "%s answers", s.Address)
	off := s.Behind.Abs().Round(time.Second)
	how := "behind"
	if s.Behind < 0 {
		how = "ahead of"
	}
	switch {
	case off >= clockFault:
		all = append(all, newFindings("clock", Fault, "timedatectl set-ntp true", "this machine's clock is %s %s that of %s, and the node would refuse honest commits; set it right, or run", off, how, s.Address)...)
	case off >= clockWarning:
		all = append(all, newFindings("clock", Warning, "timedatectl set-ntp true", "this machine's clock is %s %s that of %s; run", off, how, s.Address)...)
	}
	switch {
	case s.Seen == "":
		return append(all, newFindings(check, Warning, "", "%s is too old to say whether it reaches this machine", s.Address)...)
	case s.Unreached != "":
		return append(all, newFindings(check, Fault, "", "%s does not reach the control port of this machine at %s (%s): open it in the firewalls between the two", s.Address, s.Seen, s.Unreached)...)
	case s.Seen != node.Address.String():
		return append(all, newFindings(check, Warning, "", "%s sees this machine as %s, and the node is to advertise %s: check that the other nodes reach that, or set advertise_address in %s",
			s.Address, s.Seen, node.Address, node.ConfigFile)...)
	}
	return append(all, newFindings(check, OK, "", "%s reaches this machine at %s", s.Address, s.Seen)...)
}
