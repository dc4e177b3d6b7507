package edgestate

import (
	"slices"
	"testing"

	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

func TestAuthDeployments(t *testing.T) {
	running := func(image string) *verified.Accepted {
		service := desired.Service{Name: "app", Container: desired.Container{Image: image}}
		return &verified.Accepted{Desired: &desired.Deployment{Services: []desired.Service{service}}}
	}
	view := &verified.View{Deployments: map[string]*verified.Accepted{
		"admin":   running("admin:1"),
		"blog":    running("blog:1"),
		"invalid": {},
		"sso":     running("sso:1"),
		"wiki":    running("quay.io/oauth2-proxy/oauth2-proxy:v7"),
	}}
	if got := authDeployments(view); got != nil {
		t.Errorf("without forward auth: %q", got)
	}
	login := &desired.RouteAuth{Forward: &desired.ForwardAuth{Deployment: "sso", Service: "app"}}
	view.Deployments["admin"].Desired.Routes = []desired.Route{{Auth: login}}
	if got, want := authDeployments(view), []string{"sso", "wiki"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
