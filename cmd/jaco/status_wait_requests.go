package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// checkRequests decides whether the work that a converged commit or a tag started has finished.
// That work is an upgrade of jacod, and the job runs, backups and actions that tags requested.
func checkRequests(st *status.Status, t target) waitOutcome {
	var pending []string
	for _, tag := range st.Sync.Tags {
		if t.deployment != "" && tag.Deployment != t.deployment {
			continue
		}
		switch message := "tag " + tag.Tag + ": " + tag.Reason; tag.State {
		case status.TagFailed:
			return waitOutcome{done: true, message: message}
		case status.TagPending:
			pending = append(pending, message)
		case status.TagDone:
		}
	}
	if t.deployment == "" {
		for _, n := range upgradingNodes(st) {
			if u := n.Upgrade; u != nil && u.Version == st.Cluster.Upgrade && u.GivenUp {
				return waitOutcome{done: true, message: fmt.Sprintf("node %s: %s", n.Name, u.Text())}
			}
			pending = append(pending, fmt.Sprintf("node %s: %s", n.Name, cmp.Or(n.Upgrade.Text(), "waiting to upgrade to jacod "+st.Cluster.Upgrade)))
		}
	}
	if len(pending) > 0 {
		return waitOutcome{message: strings.Join(pending, "; ")}
	}
	return waitOutcome{done: true, converged: true}
}

// awaitsRetry reports whether a deployment is held or paused, but a retry tag is about to end that.
func awaitsRetry(d *status.Deployment) bool {
	return (d.Sync == status.AxisHeld || pausedService(d) != "") &&
		slices.ContainsFunc(d.Actions, func(a status.Action) bool { return a.Action == signing.ActionRetry && a.State == status.TagPending })
}

// upgradingNodes returns the nodes that have not completed the upgrade that cluster.yaml requests.
// It omits the nodes that are down or being removed.
func upgradingNodes(st *status.Status) []status.Node {
	if st.Cluster.Upgrade == "" {
		return nil
	}
	var nodes []status.Node
	for _, n := range st.Nodes {
		done := n.Upgrade != nil && n.Upgrade.Version == st.Cluster.Upgrade && n.Upgrade.Done
		if !done && n.State != cluster.NodeDown && n.Availability != string(desired.NodeRemoved) {
			nodes = append(nodes, n)
		}
	}
	return nodes
}
