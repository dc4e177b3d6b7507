package preflight

import (
	"context"
	"strings"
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
	for _, warning := range s.Warnings {
		all = append(all, newFindings(check, Warning, "", "%s", oneLine(warning))...)
	}
	switch {
	case s.PathProblem != nil:
		all = append(all, newFindings(check, Fault, "", "%s", oneLine(s.PathProblem.Error()))...)
	case len(s.Warnings) == 0:
		all = append(all, newFindings(check, OK, "", "the members can reach this machine at %s", s.Advertised)...)
	}
	return all
}

func oneLine(text string) string { return strings.ReplaceAll(text, "\n", " ") }
