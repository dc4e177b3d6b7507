package agent

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// TestNodeEndsHostPathHold moves a service to n1, whose last check found an old copy that was deleted since.
func TestNodeEndsHostPathHold(t *testing.T) {
	writers := []cluster.PathWriter{{ServiceKey: cluster.ServiceKey{Deployment: "shop", Service: "db"}, Slot: 1}}
	for _, recorded := range []cluster.PathContent{cluster.PathFilled, cluster.PathEmpty} {
		state, err := cluster.NewMemoryState(cluster.Records{
			Meta: cluster.Meta{ID: "0123456789abcdef", Format: cluster.FormatNewest}, Nodes: []cluster.Node{{Name: "n1"}, {Name: "n2"}},
			Deployments: []cluster.DeploymentStatus{{Name: "shop", Hold: cluster.Hold{Awaits: []string{"/srv/db"}}}},
			HostPaths: []cluster.HostPath{
				{Node: "n1", Path: "/srv/db", Content: recorded, Claim: 1}, {Node: "n2", Path: "/srv/db", Content: cluster.PathFilled, Claim: 1, Writers: writers},
			},
		}, 1, time.Unix(2e9, 0))
		if err != nil {
			t.Fatal(err)
		}
		db := desired.Service{
			Name: "db", Replicas: 1, Placement: desired.Placement{Strategy: desired.Hosts, Hosts: []string{"n1"}},
			Container: desired.Container{Mounts: []desired.Mount{{Kind: desired.BindMount, Source: "/srv/db"}}},
		}
		view := &verified.View{Claim: 2, Deployments: map[string]*verified.Accepted{
			"shop": {Name: "shop", Revision: signing.Hash{2}, Claim: 2, Desired: &desired.Deployment{Services: []desired.Service{db}}},
		}}
		hold := func() string {
			s, now := state.Read(), time.Unix(2e9, 0)
			return verified.NewDataGate(verified.NewWitness(s, view, now), verified.NewHoldState(s, now)).Check("shop").String()
		}
		if h := hold(); !strings.Contains(h, "waits for node n1 to check") {
			t.Fatalf("before the node's check, the hold is %+v", h)
		}
		content, reporter := cluster.PathEmpty, &pathReporter{t: t, state: state}
		c := &pathChecker{node: "n1", reporter: reporter, log: slog.New(slog.DiscardHandler), inspect: func(context.Context, string) cluster.PathContent { return content }}
		c.check(t.Context(), view, state.Read())
		if delay, h := c.check(t.Context(), view, state.Read()), hold(); delay != pathRetryDelay || !strings.Contains(h, "empty host path") || reporter.reports != 1 {
			t.Fatalf("while the path is empty: next check in %s, %d reports, hold %+v", delay, reporter.reports, h)
		}
		content = cluster.PathFilled
		c.check(t.Context(), view, state.Read())
		if delay, h := c.check(t.Context(), view, state.Read()), hold(); delay != 0 || h != "" {
			t.Fatalf("after the copy: next check in %s, hold %+v", delay, h)
		}
	}
}
