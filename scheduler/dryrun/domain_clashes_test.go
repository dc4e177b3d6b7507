package dryrun_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
)

func TestExistingClashFailsNoPlan(t *testing.T) {
	const settings = "preview: {reach: []}\nroutes: [{domain: qa.test, service: app, port: 80}]\n"
	f := newRenameFleet(t)
	for _, folder := range []string{"wiki", "blog"} {
		f.deploy(folder, "", "prod", "qa")
		f.write("deployments/"+folder+"/env/qa/jaco.yaml", settings)
		f.submit(folder+"@prod", folder+"@qa")
		f.write("deployments/"+folder+"/env/qa/images.env", "JACO_PREVIEW=1-1\n")
		f.submit(folder + "@qa")
	}
	if sync := f.statusOf("blog--qa").Sync; sync != status.AxisInvalid {
		t.Fatalf("the second preview is %s", sync)
	}
	f.edit("deployments/a/compose.yaml", "image: web", "image: web2")
	if p := f.plan(); p.WouldRefuse() || len(p.Warnings) > 0 {
		t.Errorf("another deployment's plan has %+v and %q", p.Refused, p.Warnings)
	}
	f.edit("deployments/blog/compose.yaml", "blog:1", "blog:2")
	if p := f.plan(); p.WouldRefuse() || !strings.Contains(fmt.Sprint(p.Warnings), "qa.test (blog@qa, wiki@qa)") {
		t.Errorf("the blog's plan has %+v and %q", p.Refused, p.Warnings)
	}
	f.edit("deployments/blog/env/qa/jaco.yaml", "port: 80", "port: 80, path: /blog")
	if !f.plan().WouldRefuse() {
		t.Error("the plan accepts a new route on the domain")
	}
}
