package diagnosis

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// revisions returns the newest revision of an environment of shop. Each revision has the given version of the shared
// files.
func revisions(environment string, shared ...byte) (newest *verified.Accepted) {
	for _, version := range shared {
		newest = &verified.Accepted{
			Name: "shop", Folder: "shop", Environment: environment, SharedFiles: signing.Hash{version},
			Desired: &desired.Deployment{}, Previous: newest,
		}
	}
	return newest
}

func TestRevertGivesNoEnvironmentUnacceptedFiles(t *testing.T) {
	const own, shared = "':/deployments/shop/env/staging'", "':/deployments/shop' ':/!deployments/shop/env'"
	for name, test := range map[string]struct {
		staging, prod *verified.Accepted
		want          string // the paths of the first command, or "" if the revert is not safe
	}{
		"only its own files":           {revisions("staging", 2, 2), revisions("prod", 1), own},
		"a shared change":              {revisions("staging", 1, 2), revisions("prod", 1, 2), shared},
		"production has rejected them": {revisions("staging", 2, 1), revisions("prod", 1), ""},
		"a folder without env/":        {revisions("", 0, 0), revisions("", 0), "':/deployments/shop'"},
	} {
		whole := &verified.View{
			Environments: []string{"prod", "staging"},
			Deployments:  map[string]*verified.Accepted{"shop--staging": test.staging, "shop": test.prod},
		}
		_, view := verified.Subset(clustertest.Initialized(t).State.Read(), whole, []string{"shop--staging"}) // as for its own status
		revert, isSafe := revertTo(view, test.staging, test.staging.Previous)
		first, _, _ := strings.Cut(revert.StageCommand(), " && ")
		if isSafe != (test.want != "") || isSafe && !strings.HasSuffix(first, " -- "+test.want) {
			t.Errorf("%s: the revert is safe: %t, and runs %s", name, isSafe, revert.StageCommand())
		}
	}
}

func TestNoRevertOfFilesThatAnotherClusterShares(t *testing.T) {
	view := &verified.View{Environments: []string{"staging"}, DeclaredEnvironments: []string{"prod", "staging"}}
	staging := revisions("staging", 1, 2)
	if _, isSafe := revertTo(view, staging, staging.Previous); isSafe {
		t.Error("the revert counts as safe, although production may never have accepted the files")
	}
}

func TestNoRevertCommandOpensARoute(t *testing.T) {
	newest := revisions("", 0, 0)
	route := desired.Route{Domain: "a.x", Path: "/", Service: "web"}
	newest.Previous.Revision = signing.Hash{1}
	newest.Previous.Desired.Routes = []desired.Route{route}
	newest.Previous.Desired.Services = []desired.Service{{Name: "web"}}
	newest.Desired.Services = newest.Previous.Desired.Services
	route.Auth = &desired.RouteAuth{Basic: "users"}
	newest.Desired.Routes = []desired.Route{route}
	if _, isSafe := revertTo(&verified.View{}, newest, newest.Previous); isSafe {
		t.Error("the revert counts as safe")
	}
	steps := RevertSteps(&verified.View{}, newest, cluster.DeploymentStatus{Converged: signing.Hash{1}})
	if len(steps) != 1 || steps[0].Command != "" || !strings.Contains(steps[0].Text, "keep `auth`") {
		t.Errorf("the steps are %+v", steps)
	}
}
