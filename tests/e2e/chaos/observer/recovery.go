package observer

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
)

// recoveryStreak is the number of requests in a row that each route must serve after a recovery.
const recoveryStreak = 2 * WebReplicas

// CheckRecovered returns an error unless the cluster is in full working order:
//
//   - Every node's status shows a leader, all nodes Ready at their own address and at the commit head,
//     and both deployments Synced and Healthy.
//   - The engines have the desired number of containers, and all of them are running.
//   - Every ingress has served both deployments after since, and responds with the given release of Web.
func (o *Observer) CheckRecovered(ctx context.Context, head string, release int, since time.Time) error {
	// Check the cached results first, because new commands would take CPU time from the recovery.
	for _, m := range o.nodes {
		if err := o.checkStatus(m, o.Status(m.Name), head); err != nil {
			return err
		}
		for _, deployment := range []string{Web, Store} {
			if err := o.CheckServed(m.Name, deployment, since, recoveryStreak); err != nil {
				return err
			}
		}
	}
	for deployment, want := range map[string]int{Web: WebReplicas, Store: 1} {
		if err := o.checkContainers(ctx, deployment, want); err != nil {
			return err
		}
	}
	for _, m := range o.nodes {
		for range WebReplicas {
			if _, err := o.send(ctx, m, Web, http.MethodGet, "/", "", WebMessage(release)+"\n"); err != nil {
				return fmt.Errorf("%s: %w", route{m.Name, Web}, err)
			}
		}
		st, err := fetchStatus(ctx, m)
		if err != nil {
			return err
		}
		if err := o.checkStatus(m, st, head); err != nil {
			return err
		}
	}
	o.recordRecovery()
	return nil
}

func (o *Observer) checkStatus(m Machine, st *Status, head string) error {
	if st == nil {
		return fmt.Errorf("%s returns no status", m.Name)
	}
	ok := st.Cluster.Leader != "" && len(st.Nodes) == len(o.nodes)
	for _, node := range o.nodes {
		n := st.Node(node.Name)
		ok = ok && n.State == "Ready" && n.Accepted == head && strings.HasPrefix(n.Address, o.addressOf(node).String()+":")
	}
	for _, name := range []string{Web, Store} {
		ok = ok && slices.ContainsFunc(st.Deployments, func(d Deployment) bool {
			return d.Name == name && d.Sync == "Synced" && d.Health == "Healthy"
		})
	}
	if !ok {
		return fmt.Errorf("the status on %s has not converged at %.7s: %s", m.Name, head, st)
	}
	return nil
}

func (o *Observer) checkContainers(ctx context.Context, deployment string, want int) error {
	var found []string
	running := 0
	for _, m := range o.nodes {
		containers, err := Containers(ctx, m, deployment)
		if err != nil {
			return fmt.Errorf("list the containers on %s: %w", m.Name, err)
		}
		for _, c := range containers {
			found = append(found, fmt.Sprintf("%.12s on %s is %s", c.ID, m.Name, c.State))
			if c.State == "running" {
				running++
			}
		}
	}
	if len(found) != want || running != want {
		return fmt.Errorf("%s has the containers %q, want %d running", deployment, found, want)
	}
	return nil
}
