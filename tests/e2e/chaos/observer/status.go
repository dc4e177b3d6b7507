package observer

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"
)

// Status holds the fields of "jaco status -o json" that the checks use.
type Status struct {
	Cluster struct {
		Leader   string
		Warnings []string
	}
	Nodes       []Node
	Deployments []Deployment
}

// Node is a node in a Status.
type Node struct{ Name, Address, State, Reason, Accepted string }

// Deployment is a deployment in a Status.
type Deployment struct {
	Name, Sync, Health, Reason string
	Outcome                    struct{ Code string }
}

// Alive reports whether the cluster receives the node's heartbeats.
func (n Node) Alive() bool { return n.State == "Ready" || n.State == "NotReady" }

// Node returns the named node, or the zero value if the status does not list it.
func (s *Status) Node(name string) Node {
	for _, n := range s.Nodes {
		if n.Name == name {
			return n
		}
	}
	return Node{}
}

// Deployment returns the named deployment, or the zero value if the status does not list it.
func (s *Status) Deployment(name string) Deployment {
	for _, d := range s.Deployments {
		if d.Name == name {
			return d
		}
	}
	return Deployment{}
}

func (s *Status) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "leader %q", s.Cluster.Leader)
	for _, n := range s.Nodes {
		fmt.Fprintf(&b, "; %s %s at %.7s %q", n.Name, n.State, n.Accepted, n.Reason)
	}
	for _, d := range s.Deployments {
		fmt.Fprintf(&b, "; %s %s %s %q", d.Name, d.Sync, d.Health, d.Reason)
	}
	fmt.Fprintf(&b, "; warnings %q", s.Cluster.Warnings)
	return b.String()
}

func fetchStatus(ctx context.Context, m Machine) (*Status, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	out, runErr := m.Jaco(ctx, "status", "-o", "json")
	var st Status
	if err := json.Unmarshal([]byte(out), &st); err != nil {
		return nil, fmt.Errorf("get the status of %s: %w", m.Name, cmp.Or(runErr, err))
	}
	return &st, nil
}

func (o *Observer) pollStatus(ctx context.Context, m Machine) {
	st, err := fetchStatus(ctx, m)
	o.mu.Lock()
	defer o.mu.Unlock()
	o.statuses[m.Name] = st
	if err != nil {
		o.logChange("status on "+m.Name, err.Error())
	} else {
		o.logChange("status on "+m.Name, st.String())
	}
	o.report(o.health.update(m.Name, st, o.traffic, time.Now())...)
}

// Status returns a node's latest status, or nil if the latest command failed.
func (o *Observer) Status(node string) *Status {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.statuses[node]
}
