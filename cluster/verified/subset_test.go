package verified

import (
	"maps"
	"slices"
	"testing"

	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/desired"
)

func TestSubsetHasRelatives(t *testing.T) {
	attached := []desired.Service{{Container: desired.Container{Networks: []desired.Attachment{{Network: "front"}}}}}
	binds := func(path string) []desired.Service {
		return []desired.Service{{Container: desired.Container{Mounts: []desired.Mount{{Kind: desired.BindMount, Source: path}}}}}
	}
	login := desired.Route{Auth: &desired.RouteAuth{Forward: &desired.ForwardAuth{Deployment: "db"}}}
	view := &View{Deployments: map[string]*Accepted{}}
	for _, d := range []desired.Deployment{
		{Name: "alone"},
		{Name: "proxy", Services: attached, Networks: []desired.Network{{Name: "front", Engine: "front"}}},
		{Name: "blog", Services: attached, Networks: []desired.Network{{Name: "front", Engine: "front", External: true}}},
		{Name: "db", Volumes: []desired.Volume{{Name: "data"}}},
		{Name: "reports", Volumes: []desired.Volume{{Name: "source", Engine: "jaco_db_data", External: true}}},
		{Name: "wiki", Routes: []desired.Route{login}},
		{Name: "media", Services: binds("/srv/media")},
		{Name: "photos", Services: binds("/srv/media/photos")},
	} {
		view.Deployments[d.Name] = &Accepted{Name: d.Name, Desired: &d}
	}
	snapshot := clustertest.Initialized(t).State.Read()
	for name, want := range map[string][]string{
		"alone": {"alone"}, "proxy": {"proxy"}, "blog": {"blog", "proxy"}, "db": {"db", "reports"},
		"wiki": {"db", "reports", "wiki"}, "photos": {"media", "photos"}, "unknown": nil,
	} {
		_, part := Subset(snapshot, view, []string{name})
		if got := slices.Sorted(maps.Keys(part.Deployments)); !slices.Equal(got, want) {
			t.Errorf("the subset for %s has the deployments %q, want %q", name, got, want)
		}
	}
}
