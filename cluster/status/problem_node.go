package status

import (
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// NodeProblem describes a node that is down, or a drained node that still has replicas. It returns nil for other nodes.
func (s *Status) NodeProblem(n *Node) *Problem {
	switch {
	case n.Reason == "": // hidden from the reader
		return nil
	case n.State == cluster.NodeDown && n.Availability != string(desired.NodeRemoved):
		return s.downProblem(n)
	case n.Drain != nil && len(n.Drain.Stays) > 0:
		return s.drainProblem(n.Drain)
	}
	return nil
}

func (s *Status) drainProblem(d *Drain) *Problem {
	count := len(d.Stays)
	p := &Problem{
		Summary: fmt.Sprintf("a reboot stops %d %s that cannot move", count, cluster.OneOrMany(count, "replica", "replicas")),
		Running: "Running now: " + cluster.OneOrMany(count, "this replica", "these replicas") + ", until the node stops",
		Steps:   []Step{{Text: "To see why, and how to move " + cluster.OneOrMany(count, "it", "them"), Command: "jaco status nodes -o wide"}},
	}
	for _, stay := range d.Stays {
		p.Details = append(p.Details, s.Cluster.DisplayName(stay.Replica))
	}
	return p
}

func (s *Status) downProblem(n *Node) *Problem {
	if n.Running {
		return s.cutOffProblem(n)
	}
	p := &Problem{Summary: "the node is down", Running: "Running now: " + s.describeDeployments(), Steps: []Step{{Text: "Start the node."}}}
	if n.HeartbeatAge != nil {
		p.Summary += fmt.Sprintf("; its last heartbeat was %s ago", time.Duration(*n.HeartbeatAge)*time.Second)
	}
	for i := range s.Backups {
		b := &s.Backups[i]
		if b.Node != n.Name || b.Deployment == cluster.StateBackup {
			continue
		}
		name := s.Cluster.DisplayName(b.Deployment)
		if b.SavedAt == nil {
			p.Details = append(p.Details, name+b.Label()+" is on this node, and has no backup yet")
			continue
		}
		p.Details = append(p.Details, name+b.Label()+" is on this node; its last backup is from "+b.SavedAt.UTC().Format("2006-01-02 15:04 UTC"))
		p.Steps = append(p.Steps, Step{Text: "If the node is lost for good", Command: "jaco bootstrap restore volume " + name + "/" + b.Volume})
	}
	for _, u := range s.Unprotected {
		if slices.Contains(u.Nodes, n.Name) {
			p.Details = append(p.Details, s.Cluster.DisplayName(u.Deployment)+u.Label()+" is on this node, and is not backed up")
		}
	}
	p.Steps = append(p.Steps, Step{Text: "To see the cause, and how to remove the node", Command: "jaco status nodes -o wide"})
	return p
}

// describeDeployments counts the healthy deployments, and names the deployments that have lost replicas.
func (s *Status) describeDeployments() string {
	var affected []string
	healthy, total := 0, len(s.Deployments)
	for i := range s.Deployments {
		if d := &s.Deployments[i]; d.Health == HealthHealthy {
			healthy++
		} else if d.Health != HealthSuspended && d.Target != "" {
			affected = append(affected, d.DisplayName()+" is "+string(d.Health))
		}
	}
	count := fmt.Sprintf("%d of %d %s healthy", healthy, total, cluster.OneOrMany(total, "deployment", "deployments"))
	return cluster.JoinReasons(count, cluster.ListNames(affected))
}

// cutOffSummary describes a node for which Node.Running is set.
const cutOffSummary = "the node is running, but its heartbeats do not reach the leader"

// DescribeCutOff returns the reason for a node that is running, but whose heartbeats do not reach the leader.
// The leader's name is "" if there is none. Set isLocal for the answering node, whose jacod is known to run.
func DescribeCutOff(node string, leader Node, isLocal bool) string {
	return cutOffSummary + ". " + cutOffAdvice(node, leader, isLocal)
}

// cutOffAdvice returns the possible reasons why a node cannot connect to the leader's control port.
func cutOffAdvice(node string, leader Node, isLocal bool) string {
	target := "the voters"
	if leader.Name != "" {
		target = fmt.Sprintf("the leader %s at %s", leader.Name, leader.Address)
	}
	text := fmt.Sprintf("A firewall may block the control port: allow TCP connections from %s to %s", node, target)
	if !isLocal {
		text += ". Or jacod may be stopped on " + node
	}
	return text
}

// StoppedSummary describes a node for which Node.Stopped is set.
const StoppedSummary = "jacod is stopped, although the machine is running"

func (s *Status) cutOffProblem(n *Node) *Problem {
	if n.Stopped {
		step := Step{Text: "To start it on node " + n.Name, Command: "systemctl start jacod"}
		return &Problem{Summary: StoppedSummary, Running: "Running now: " + s.describeDeployments(), Steps: []Step{step}}
	}
	leader := Node{Name: s.Cluster.Leader}
	if i := slices.IndexFunc(s.Nodes, func(other Node) bool { return other.Name == leader.Name }); i >= 0 {
		leader = s.Nodes[i]
	}
	steps := []Step{{Text: cutOffAdvice(n.Name, leader, n.Name == s.Cluster.Node) + "."}}
	return &Problem{Summary: cutOffSummary, Running: "Running now: " + s.describeDeployments(), Steps: steps}
}
