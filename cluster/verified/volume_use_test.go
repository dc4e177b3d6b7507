package verified

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

func withMounts(name string, mounts ...desired.Mount) desired.Service {
	return desired.Service{Name: name, Container: desired.Container{Mounts: mounts}}
}

// TestMayShare checks which pairs of services may write to a volume at the same time.
func TestMayShare(t *testing.T) {
	data := desired.Mount{Kind: desired.VolumeMount, Volume: "data", Target: "/data"}
	media := desired.Mount{Kind: desired.VolumeMount, Volume: "media", Target: "/media"}
	shop := &desired.Deployment{
		Name: "shop", Services: []desired.Service{withMounts("backup", data), withMounts("postgres", data), withMounts("web", media), withMounts("worker", media)},
		Volumes: []desired.Volume{{Name: "data"}, {Name: "media", Engine: "media", Shared: true}},
	}
	before := &desired.Deployment{Name: "shop", Services: []desired.Service{withMounts("backup", data), withMounts("db", data)}}
	blog := &desired.Deployment{
		Name: "blog", Services: []desired.Service{withMounts("web", media)},
		Volumes: []desired.Volume{{Name: "media", Engine: "media", External: true}},
	}
	view := &View{Deployments: map[string]*Accepted{
		"shop": {Desired: shop, Previous: &Accepted{Desired: before}}, "blog": {Desired: blog}, "new": {},
	}}
	key := func(d, s string) cluster.ServiceKey { return cluster.ServiceKey{Deployment: d, Service: s} }
	tests := []struct {
		name   string
		engine string
		a, b   cluster.ServiceKey
		want   bool
	}{
		{"a backup beside its database", "jaco_shop_data", key("shop", "backup"), key("shop", "postgres"), true},
		{"as the revision before had it", "jaco_shop_data", key("shop", "db"), key("shop", "backup"), true},
		{"a renamed service", "jaco_shop_data", key("shop", "postgres"), key("shop", "db"), false},
		{"two replicas of one service", "jaco_shop_data", key("shop", "postgres"), key("shop", "postgres"), false},
		{"two replicas that share it", "media", key("shop", "web"), key("shop", "web"), true},
		{"another volume", "media", key("shop", "postgres"), key("shop", "backup"), false},
		{"another deployment, by external", "media", key("shop", "web"), key("blog", "web"), true},
		{"a deployment that is gone", "jaco_shop_data", key("shop", "postgres"), key("old", "db"), false},
		{"one that never compiled", "jaco_shop_data", key("shop", "postgres"), key("new", "db"), false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if got, back := view.MayShare(tt.engine, tt.a, tt.b), view.MayShare(tt.engine, tt.b, tt.a); got != tt.want || back != tt.want {
				t.Errorf("%v and %v: %t, and back %t", tt.a, tt.b, got, back)
			}
		})
	}
}
