package verified

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// shopRevision returns revision n of a deployment with the services db and web. The spec hash of
// each service is its name followed by n.
func shopRevision(n byte, previous *Accepted, change func(d *desired.Deployment)) *Accepted {
	attach := func() []desired.Attachment { return []desired.Attachment{{Network: "default"}} }
	d := &desired.Deployment{
		Name: "shop",
		Services: []desired.Service{
			{Name: "db", Replicas: 1, Container: desired.Container{Networks: attach(), Mounts: []desired.Mount{{Kind: desired.VolumeMount, Volume: "data"}}}},
			{Name: "web", Replicas: 1, Container: desired.Container{Networks: attach()}},
		},
		Networks: []desired.Network{{Name: "default"}},
		Volumes:  []desired.Volume{{Name: "data"}},
		Routes:   []desired.Route{{Listen: 5432, Service: "db", Port: 5432}, {Listen: 8080, Service: "web", Port: 80}},
	}
	if change != nil {
		change(d)
	}
	for i := range d.Services {
		s := &d.Services[i]
		s.SpecHash, s.Container.Image = fmt.Sprint(s.Name, n), fmt.Sprint(s.Name, ":", n)
	}
	return &Accepted{Name: "shop", Revision: signing.Hash{n}, Rules: signing.RulesNewest, Desired: d, Previous: previous}
}

// heldShop returns a view in which revision 2 is held and db is kept at it.
func heldShop(first, second func(d *desired.Deployment)) (*View, cluster.DeploymentStatus) {
	return &View{Deployments: map[string]*Accepted{"shop": shopRevision(2, shopRevision(1, nil, first), second)}},
		cluster.DeploymentStatus{Name: "shop", Converged: signing.Hash{1}, RolledBack: signing.Hash{2}, Kept: []cluster.KeptService{{Service: "db", Healthy: signing.Hash{2}}}}
}

func TestKeptServiceBringsItsDefinitions(t *testing.T) {
	restored := desired.Volume{Name: "data", Engine: "restored", Node: "n2", Backup: &desired.VolumeBackup{Target: "nas"}, Failover: &desired.VolumeFailover{}}
	v, status := heldShop(nil, func(d *desired.Deployment) {
		d.Volumes[0] = restored
		d.Networks = append(d.Networks, desired.Network{Name: "replication", Internal: true})
		d.Services[0].Container.Networks = append(d.Services[0].Container.Networks, desired.Attachment{Network: "replication"})
		d.Routes[0].Port, d.Routes[1].Port = 6432, 81
		d.Routes[0].HTTPS, d.Routes[1].HTTPS = true, true
	})
	second := v.Deployments["shop"].Desired
	a := v.InForce([]cluster.DeploymentStatus{status}).Deployments["shop"]
	want := &desired.Deployment{
		Name: "shop", Services: []desired.Service{second.Services[0], v.Deployments["shop"].Previous.Desired.Services[1]},
		Networks: second.Networks, Volumes: []desired.Volume{restored},
		Routes: []desired.Route{{Listen: 5432, Service: "db", Port: 6432, HTTPS: true}, {Listen: 8080, Service: "web", Port: 80}},
	}
	if fmt.Sprintf("%+v", a.Desired) != fmt.Sprintf("%+v", want) {
		t.Errorf("in force:\n%+v\nwant:\n%+v", a.Desired, want)
	}
	if a.RevisionOf("db") != (signing.Hash{2}) || a.RevisionOf("web") != (signing.Hash{1}) {
		t.Errorf("revision %s, kept %v", a.Revision.Short(), a.Kept)
	}
}

// A redirect names the service of its target, which may be behind a login.
func TestRollbackDoesNotRetargetARouteToARedirectsService(t *testing.T) {
	v, status := heldShop(func(d *desired.Deployment) {
		d.Routes = []desired.Route{{Domain: "www.example.com", Path: "/", Service: "db", Port: 80}}
	}, func(d *desired.Deployment) {
		d.Routes = []desired.Route{{Domain: "www.example.com", Path: "/", Service: "db", Port: 81, Options: &desired.RouteOptions{RedirectTo: "example.com"}}}
	})
	if routes := v.InForce([]cluster.DeploymentStatus{status}).Deployments["shop"].Desired.Routes; len(routes) != 1 || routes[0].Port != 80 {
		t.Errorf("routes in force: %+v", routes)
	}
}

func TestKeptServiceBringsConflictingServices(t *testing.T) {
	mount := func(d *desired.Deployment) { d.Services[1].Container.Mounts = d.Services[0].Container.Mounts }
	publish := func(i int) func(*desired.Deployment) {
		return func(d *desired.Deployment) { d.Services[i].Container.Ports = []desired.Port{{Host: 99}} }
	}
	for name, tt := range map[string]struct {
		first, second func(*desired.Deployment)
		want          string
	}{
		"no conflict":       {nil, nil, "db2 web1"},
		"the same copy":     {mount, mount, "db2 web1"},
		"a different copy":  {mount, func(d *desired.Deployment) { mount(d); d.Volumes[0].Engine = "restored" }, "db2 web2"},
		"a removed sharer":  {mount, func(d *desired.Deployment) { d.Services, d.Volumes[0].Engine = d.Services[:1], "restored" }, "db2"},
		"a changed network": {nil, func(d *desired.Deployment) { d.Networks[0].Internal = true }, "db2 web2"},
		"a new network": {nil, func(d *desired.Deployment) {
			d.Services[0].Container.Networks[0].Network, d.Services[1].Container.Networks[0].Network = "back", "back"
		}, "db2 web2"},
		"a host port": {publish(1), publish(0), "db2 web2"},
		"a new dependency": {nil, func(d *desired.Deployment) {
			d.Services[0].DependsOn = []desired.Dependency{{Service: "wal", Required: true}}
			d.Services = append(d.Services, desired.Service{Name: "wal"}, desired.Service{Name: "worker"})
		}, "db2 wal2 web1"},
	} {
		v, status := heldShop(tt.first, tt.second)
		var got []string
		for _, s := range v.InForce([]cluster.DeploymentStatus{status}).Deployments["shop"].Desired.Services {
			got = append(got, s.SpecHash)
		}
		if strings.Join(got, " ") != tt.want {
			t.Errorf("%s: in force are %v, want %s", name, got, tt.want)
		}
	}
}

// TestKeptRevisionMustBeAccepted checks that the leader cannot keep a spec that the node has not
// accepted, or that may not run again.
func TestKeptRevisionMustBeAccepted(t *testing.T) {
	second := shopRevision(2, shopRevision(1, nil, nil), nil)
	second.NoReturn = "its signer is revoked"
	v := &View{Deployments: map[string]*Accepted{"shop": shopRevision(3, second, nil)}}
	for _, revision := range []signing.Hash{{2}, {9}} {
		status := cluster.DeploymentStatus{Name: "shop", Converged: signing.Hash{1}, RolledBack: signing.Hash{3}, Kept: []cluster.KeptService{{Service: "db", Healthy: revision}}}
		if got := v.InForce([]cluster.DeploymentStatus{status}); got != v {
			t.Errorf("with db kept at %s, in force is %+v", revision.Short(), got.Deployments["shop"])
		}
	}
}

func TestRollbackRecordsAreStored(t *testing.T) {
	_, status := heldShop(nil, nil)
	status.Kept[0].Starting = signing.Hash{3}
	gate := cluster.Service{Deployment: "shop", Name: "migrate", NextSerial: 8, RerunFrom: 7, GateData: []cluster.DataBranch{{DockerName: "restored", Branch: 5}}}
	plans := []*cluster.ApplyPlan{{Deployments: []cluster.DeploymentStatus{status}}, {Services: []cluster.Service{gate}}}
	r := clustertest.Initialized(t)
	for _, plan := range plans {
		r.Must(plan)
	}
	gotStatus, _ := r.State.Read().DeploymentStatus("shop")
	gotGate, _ := r.State.Read().Service("shop", "migrate")
	if !slices.Equal(gotStatus.Kept, status.Kept) || !slices.Equal(gotGate.GateData, gate.GateData) || gotGate.RerunFrom != 7 {
		t.Errorf("recorded %+v and %+v", gotStatus, gotGate)
	}
}

// TestNoRollbackToRevisionThatNeverRan covers a deployment whose first revision failed.
func TestNoRollbackToRevisionThatNeverRan(t *testing.T) {
	first := shopRevision(1, nil, nil)
	second := shopRevision(2, first, nil)
	second.RequestedAt = time.Unix(1, 0)
	r := Rollbacks{View: &View{Deployments: map[string]*Accepted{"shop": second}}, Status: cluster.DeploymentStatus{Name: "shop", Converged: second.Revision}}
	if _, err := r.To(first.Revision); !errors.Is(err, ErrNoRelease) {
		t.Errorf("the error is %v, want %v", err, ErrNoRelease)
	}
	r.Status.Releases = []signing.Hash{first.Revision}
	if back, err := r.To(first.Revision); err != nil || back.Converged != first.Revision {
		t.Errorf("after the first revision has converged, a rollback returns to %s: %v", back.Converged.Short(), err)
	}
}
