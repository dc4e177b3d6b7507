package edgestate

import (
	"slices"
	"testing"

	"github.com/jaco-sh/jaco/cluster/verified"
)

func TestCounterparts(t *testing.T) {
	view := &verified.View{
		Environments: []string{"prod", "staging"},
		Deployments:  map[string]*verified.Accepted{"shop": {}, "blog": {}, "shop--staging": {Invalid: &verified.Invalid{}}},
	}
	if got := counterparts(view, nil); got != nil {
		t.Errorf("without the setting: %v", got)
	}
	view.NamesInEnvironment = true
	want := []Counterpart{{Environment: "staging", Folder: "shop", Deployment: "shop--staging"}}
	if got := counterparts(view, nil); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	view.NamesInEnvironment, view.TrustUnreadable = false, true
	if got := counterparts(view, (&State{Counterparts: want}).Summary()); !slices.Equal(got, want) {
		t.Errorf("while the policy is unreadable: got %v, want %v", got, want)
	}
}

func TestServiceNamesOfInvalidDeployment(t *testing.T) {
	view := &verified.View{Deployments: map[string]*verified.Accepted{"store": {Invalid: &verified.Invalid{}}}}
	if got := serviceNames(view)["store"]; !slices.Equal(got, []string{"*"}) {
		t.Errorf("got %q", got)
	}
}
