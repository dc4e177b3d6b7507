package scheduler

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// TestRefusedPlanBlocksOnlyItsDeployment provokes plans that the state machine always refuses.
func TestRefusedPlanBlocksOnlyItsDeployment(t *testing.T) {
	for name, test := range map[string]struct {
		volume  string
		corrupt func(*Input) // makes the scheduler misread the state
		want    string
	}{
		"invalid": {volume: strings.Repeat("v", 300), corrupt: func(*Input) {}, want: "volume name of"},
		"conflict": {volume: "data", want: "the plan was made at 0", corrupt: func(in *Input) {
			in.Volumes = nil
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newFakeLog(t)
				report := &cluster.ReportVolumes{Node: "n1", Complete: true, Volumes: []cluster.VolumeReport{{DockerName: shopData}}}
				if err := l.apply(report); err != nil {
					t.Fatal(err)
				}
				viewWith := func(shop ...func(*desired.Service)) *verified.View {
					m := newSim(t)
					m.accept("blog", svc("web", "v1", 1))
					m.accept("shop", svc("db", "v1", 1, shop...))
					return m.view
				}
				v := &fakeViews{changed: make(chan struct{}), view: viewWith(volume(test.volume))}
				s, err := New(l.state, v, l, slog.New(slog.DiscardHandler), DefaultConfig())
				if err != nil {
					t.Fatal(err)
				}
				s.read = func() (Input, bool) {
					in, ok := s.input()
					test.corrupt(&in)
					return in, ok
				}
				runUntilDone(t, s)
				health := func(i int) DeploymentHealth { return Health(InputOf(l.state.Read(), v.View(), time.Now()))[i] }

				await(t, func() bool { return len(l.state.Read().Replicas()) == 1 || l.count() > 100 })
				if l.count() > 100 {
					t.Fatal("the refused plan is proposed repeatedly, and blog does not start")
				}
				l.report(t, cluster.Healthy)
				await(t, func() bool { return health(0).State == status.HealthHealthy })
				if h := health(1); h.State != status.HealthDegraded || !strings.Contains(h.Reason, test.want) {
					t.Errorf("shop is %s: %s", h.State, h.Reason)
				}
				<-time.After(time.Minute) // synctest's fake clock
				before := l.count()
				<-time.After(time.Hour)
				if got := l.count() - before; got > 0 {
					t.Errorf("%d proposals in an hour without a change", got)
				}

				v.set(viewWith())
				<-time.After(time.Second)
				l.report(t, cluster.Healthy)
				await(t, func() bool { return health(1).State == status.HealthHealthy })
			})
		})
	}
}
