package verified

import (
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// TestNoRollbackThatNeedsTheOldNode moves a database to n2 in a commit that also removes its ties to n1.
func TestNoRollbackThatNeedsTheOldNode(t *testing.T) {
	initSQL := desired.Mount{Kind: desired.BindMount, Source: "/srv/init.sql", Target: "/init.sql", ReadOnly: true}
	revision := func(number byte, edit func(*desired.Service)) *Accepted {
		db := desired.Service{Name: "db", Replicas: 1, SpecHash: string('0' + number)}
		db.Container.Mounts = []desired.Mount{{Kind: desired.VolumeMount, Volume: "data", Target: "/data"}}
		edit(&db)
		return &Accepted{Name: "shop", Revision: signing.Hash{number}, Rules: signing.RulesNewest, RequestedAt: time.Unix(int64(number), 0), Desired: &desired.Deployment{
			Name: "shop", Services: []desired.Service{db}, Volumes: []desired.Volume{{Name: "data"}},
		}}
	}
	for want, old := range map[string]func(*desired.Service){
		"": func(*desired.Service) {},
		"does not allow service db on n2": func(s *desired.Service) {
			s.Placement = desired.Placement{Strategy: desired.Hosts, Hosts: []string{"n1"}}
		},
		"needs host path /srv/init.sql": func(s *desired.Service) { s.Container.Mounts = append(s.Container.Mounts, initSQL) },
	} {
		first, second := revision(1, old), revision(2, func(*desired.Service) {})
		second.Previous, second.Desired.Volumes[0].Node = first, "n2"
		r := Rollbacks{
			View: &View{Deployments: map[string]*Accepted{"shop": second}}, Status: cluster.DeploymentStatus{Name: "shop", Converged: first.Revision},
			Volumes: []cluster.Volume{{
				Node: "n2", DockerName: "jaco_shop_data", State: cluster.VolumePresent, HasData: true, Lineage: cluster.Lineage{Origin: cluster.OriginMove, AsOf: time.Unix(3, 0)},
			}},
		}
		if _, err := r.To(first.Revision); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
