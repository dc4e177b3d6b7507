package scheduler

import (
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

func TestNetworkIndexFollowsTheView(t *testing.T) {
	on := func(network string, previous *verified.Accepted) *verified.Accepted {
		spec := desired.Service{Name: "web"}
		spec.Container.Networks = []desired.Attachment{{Network: network}}
		return &verified.Accepted{Name: "shop", Desired: &desired.Deployment{Name: "shop", Services: []desired.Service{spec}}, Previous: previous}
	}
	var x networkIndex
	for i, step := range []struct {
		shop     *verified.Accepted
		networks int
		rebuilt  bool
	}{
		{on("a", nil), 1, true},
		{on("a", on("a", nil)), 1, false},
		{on("b", on("a", nil)), 2, true},
		{on("b", on("b", nil)), 1, true},
		{on("c", nil), 1, true},
	} {
		before := x.names
		x.update(&verified.View{Deployments: map[string]*verified.Accepted{"shop": step.shop}}, 1)
		if rebuilt := before == nil || &before[0] != &x.names[0]; rebuilt != step.rebuilt || len(x.names) != step.networks {
			t.Errorf("step %d: rebuilt %t, networks %v", i, rebuilt, x.names)
		}
	}
}

func TestUnrelatedEntriesCauseNoPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog(t)
		s, err := New(l.state, &fakeViews{changed: make(chan struct{}), view: webView(t)}, l, slog.New(slog.DiscardHandler), DefaultConfig())
		if err != nil {
			t.Fatal(err)
		}
		var passes atomic.Int32
		s.read = func() (Input, bool) {
			passes.Add(1)
			return s.input()
		}
		runUntilDone(t, s)
		<-time.After(time.Second)
		before := passes.Load()
		if err := l.apply(&cluster.RecordEvents{Events: []cluster.Event{{Type: cluster.EventConverged, Deployment: "blog", Message: "done"}}}); err != nil {
			t.Fatal(err)
		}
		<-time.After(time.Second)
		if passes.Load() != before {
			t.Error("an event caused a pass")
		}
		l.report(t, cluster.Healthy)
		<-time.After(time.Second)
		if passes.Load() == before {
			t.Error("a replica's report caused no pass")
		}
	})
}
