package notify

import (
	"slices"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

func TestBrokenPreviewSendsNoNotification(t *testing.T) {
	broken := &status.Status{Deployments: []status.Deployment{shop("a", "a", status.HealthDegraded, "web: 0 of 1 replicas")}}
	factsWith := func(preview *desired.Preview) []fact {
		view := &verified.View{Deployments: map[string]*verified.Accepted{"shop": {Name: "shop", Desired: &desired.Deployment{Preview: preview}}}}
		return slices.DeleteFunc(channelFacts(input{status: broken, view: view}), func(f fact) bool { return f.notice.Deployment != "shop" })
	}
	if ordinary, preview := factsWith(nil), factsWith(&desired.Preview{ID: "7-1"}); len(ordinary) == 0 || len(preview) > 0 {
		t.Errorf("a deployment has the facts %+v, and a preview %+v", ordinary, preview)
	}
}
