package edgestate

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

func TestAuthServices(t *testing.T) {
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
	expect := func(step string, want AuthServices) {
		t.Helper()
		if got := authServices(view); got != want {
			t.Errorf("%s: got %+v, want %+v", step, got, want)
		}
	}
	expect("without forward auth", AuthServices{})
	login := &desired.RouteAuth{Forward: &desired.ForwardAuth{Deployment: "sso", Service: "app"}}
	view.Deployments["admin"].Desired.Routes = []desired.Route{{Auth: login}}
	expect("with two auth services", AuthServices{InUse: true})

	view.Environments = []string{"prod", "staging"}
	staging := view.Deployments["wiki"]
	staging.Desired.Environment = "staging"
	view.Deployments["wiki--staging"] = staging
	delete(view.Deployments, "wiki")
	expect("with one in each environment", AuthServices{InUse: true, OnlyDeployment: "sso"})
}
