package data

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// shopVolume is the Docker name of the shop's volume.
const shopVolume = "jaco_shop_data"

// memberOn returns the cluster member that runs on node.
func (f *fleet) memberOn(node *rig.Node) stage.Member {
	f.T.Helper()
	return f.Named(node.Name)
}

// down waits until the cluster reports node as down. By then the cluster has made the decisions
// that depend on the node's state.
func (f *fleet) down(node *rig.Node) {
	f.T.Helper()
	f.Eventually(time.Minute, node.Name+" to be down", func(st *status.Status) (bool, string) {
		n := stage.Node(st, node.Name)
		return n != nil && n.State == cluster.NodeDown, stage.Summary(st)
	})
}

// powerFailure temporarily powers off the shop's node. The databases on that node must wait for it
// to return, regardless of their kind of volume.
func powerFailure(t *testing.T, f *fleet) {
	home := f.home("shop").node
	f.Check(home.PowerOff(t.Context()))
	f.down(home)
	f.says("shop", shopVolume, home.Name, "since")
	f.unharmed()
	f.Check(home.PowerOn(t.Context()))
	f.Check(f.memberOn(home).Start(t.Context()))
	f.settle()
}

// giveUp matches the Give-Up trailer that status suggests.
var giveUp = regexp.MustCompile(`Give-Up: [\w.-]+/[\w.-]+`)

// nodeRemoved powers off the shop's node and removes it from the cluster. The shop must keep
// waiting until a root signer gives up its data.
func nodeRemoved(t *testing.T, f *fleet) {
	home := f.home("shop").node
	f.Check(home.PowerOff(t.Context()))
	f.push("Remove "+home.Name, map[string]string{"cluster.yaml": fmt.Sprintf("nodes:\n  %s: {availability: removed}\n", home.Name)})
	f.Eventually(time.Minute, home.Name+" to be removed from the member list", func(st *status.Status) (bool, string) {
		return stage.Node(st, home.Name) == nil, stage.Summary(st)
	})
	want := "Give-Up: " + home.Name + "/" + shopVolume
	f.says("shop", want)
	f.unharmed()

	st := f.Any().Status()
	trailer := giveUp.FindString(said(st, "shop"))
	if trailer != want {
		t.Errorf("status asks for %q, want %q", trailer, want)
	}
	client := f.of([]string{"shop"})[0]
	before := client.dataSet()
	client.forget()
	f.push("Give the data of the shop up\n\n"+trailer, nil)
	f.settle("shop")
	if after := client.dataSet(); after == before {
		t.Errorf("data set %s is in use again after it was given up", after)
	}
	if now := f.home("shop").node; now == home {
		t.Errorf("the shop runs on %s, which was removed", now.Name)
	}
	f.unharmed()
}

// nodeReturns joins the removed node again with an empty data directory. The cluster must find the
// volumes on it that were not given up.
func nodeReturns(t *testing.T, f *fleet) {
	for _, m := range f.Members() {
		if !m.Node.Off() {
			continue
		}
		f.Check(m.Node.PowerOn(t.Context()))
		f.Check(m.Wipe(t.Context()))
		f.push("Let "+m.Name()+" in", map[string]string{"cluster.yaml": "sync: {interval: 30s}\n"})
		f.Any().Eventually(time.Minute, "the name to be free", func(st *status.Status) (bool, string) {
			return st.Sync.Accepted == f.Head(), stage.Summary(st)
		})
		f.Check(m.Start(t.Context()))
		f.Join(m)
	}
	f.settle()
}

// nodeWiped erases jacod's state on the shop's node while its containers keep running, and joins
// the node again.
func nodeWiped(t *testing.T, f *fleet) {
	home := f.home("shop").node
	m := f.memberOn(home)
	f.Check(m.Kill(t.Context()))
	f.Check(m.Wipe(t.Context()))
	f.down(home)
	f.Check(m.Start(t.Context()))
	f.Join(m)
	f.settle()
	if now := f.home("shop").node; now != home {
		t.Errorf("shop runs on %s, want %s, which has its data", now.Name, home.Name)
	}
}

// formedAnew creates a new cluster on the same hosts with the same deployments. The old cluster's
// containers keep their volumes until the test removes those containers.
func formedAnew(t *testing.T, f *fleet) {
	old := f.Any().Status().Cluster.ID
	homes := map[string]string{}
	for name := range f.databases {
		for _, s := range rig.Must[[]server](t)(serversOf(t.Context(), f.Rig.Nodes, name, 0)) {
			homes[name] = s.node.Name
		}
	}
	f.Kill()
	for _, m := range f.Members() {
		f.Check(m.Wipe(t.Context()))
	}
	f.Start()
	f.Init()
	for _, m := range f.Members()[1:] {
		f.Join(m)
	}
	f.push("Deploy again", nil)
	for name := range f.databases {
		f.answer(name, homes[name])
		f.says(name, "cluster") // status names the old cluster, whose containers or networks conflict
	}
	f.unharmed()
	for _, node := range f.Rig.Nodes {
		f.Check(removeCluster(t.Context(), node.Engine.Docker, old))
	}
	f.settle()
}

// answer resolves the case where the new cluster finds a deployment's data on more than one node.
// If status suggests giving up a copy on a node other than home, answer pushes that trailer.
func (f *fleet) answer(deployment, home string) {
	f.T.Helper()
	var trailers []string
	rig.Eventually(f.T, time.Minute, "status to report on the data of "+deployment, func(ctx context.Context) (bool, string) {
		status, err := f.Any().TryStatus(ctx)
		if err != nil {
			return false, err.Error()
		}
		text := said(status, deployment)
		trailers = giveUp.FindAllString(text, -1)
		return len(trailers) > 0 || strings.Contains(text, "cluster"), text
	}, f)
	for _, trailer := range trailers {
		if !strings.HasPrefix(trailer, "Give-Up: "+home+"/") {
			f.push("The data of "+deployment+" are on "+home+"\n\n"+trailer, nil)
			return
		}
	}
}

// removeCluster removes a cluster's containers and networks from an engine, as an operator would.
// It keeps the volumes.
func removeCluster(ctx context.Context, engine *rig.Docker, id string) error {
	label := "sh.jaco.cluster=" + id
	containers, err := engine.Containers(ctx, label)
	for _, c := range containers {
		err = errors.Join(err, engine.Do(ctx, http.MethodDelete, "/containers/"+c.ID+"?force=1", nil, nil))
	}
	filter := url.Values{"filters": {fmt.Sprintf(`{"label":[%q]}`, label)}}
	return errors.Join(err, engine.Do(ctx, http.MethodPost, "/networks/prune?"+filter.Encode(), nil, nil))
}

// started lists all database containers with their start times. Two equal results mean that no
// container was restarted in between.
func (f *fleet) started() string {
	f.T.Helper()
	all := map[string]string{}
	for name := range f.databases {
		for container, at := range f.Started(name) {
			all[name+" on "+container] = at
		}
	}
	var lines []string
	for _, container := range slices.Sorted(maps.Keys(all)) {
		lines = append(lines, container+" since "+all[container])
	}
	return strings.Join(lines, "\n")
}
