package ingress

import (
	"net/netip"
	"slices"

	"github.com/jaco-sh/jaco/cluster/edgestate"
)

// Status describes the state of a Server's listeners.
type Status struct {
	Ports   []uint16 // open TCP ports, sorted
	Problem error    // why the configuration is not fully applied; nil if it is
	// PasswordProblems lists the unusable htpasswd files.
	PasswordProblems []edgestate.PasswordProblem
	// LoginPageRoutes lists the routes that refuse requests because their auth service responds with a login page.
	LoginPageRoutes []edgestate.RoutePlace
	// Unreached lists the addresses of the ready replicas to which the ingress cannot connect.
	Unreached []netip.AddrPort
}

// Status returns the current status. The caller must not modify it.
func (s *Server) Status() Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.status
}

// Problem returns Status().Problem.
func (s *Server) Problem() error { return s.Status().Problem }

// Changed returns a channel that is closed when the status changes. To miss no change, call it
// before Status.
func (s *Server) Changed() <-chan struct{} { return s.statusChanged.Changed() }

// setStatus records the result of one attempt to apply the plan.
func (s *Server) setStatus(problem error) {
	ports, passwords, pages := s.sockets.ports(), s.basic.files.problems(), s.table.Load().loginPageRoutes()
	unreached := s.unreached.list()
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.status
	s.status = Status{Ports: ports, Problem: problem, PasswordProblems: passwords, LoginPageRoutes: pages, Unreached: unreached}
	if slices.Equal(before.Ports, ports) && errorText(before.Problem) == errorText(problem) && slices.Equal(before.PasswordProblems, passwords) &&
		slices.Equal(before.LoginPageRoutes, pages) && slices.Equal(before.Unreached, unreached) {
		return
	}
	s.statusChanged.Broadcast()
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
