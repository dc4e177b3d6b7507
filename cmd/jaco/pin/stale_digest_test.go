package pin

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/scheduler/dryrun"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

func TestPlansRemedyUpdatesAStaleDigest(t *testing.T) {
	const literal = "services: {web: {image: 'IMAGE:%s'}}\n"
	for _, test := range []struct{ file, format, want string }{
		{"compose.yaml", literal, "shop/web"},
		{"env/prod/compose.yaml", literal, "shop@prod/web"},
		{"env/staging/images.env", "TAG=%s\n", "shop@staging/web"},
	} {
		t.Run(test.file, func(t *testing.T) {
			c := newClone(t, "services: {web: {image: 'IMAGE:${TAG:-1}', x-jaco-update: {tag: manual}}}\n")
			c.write("trust.yaml", "environments: [prod, staging]\n"+c.files()["trust.yaml"])
			c.write("deployments/shop/env/prod/.gitkeep", "")
			c.write("deployments/shop/env/staging/.gitkeep", "")
			file := "deployments/shop/" + test.file
			old := c.publish("1")
			withTag := func(tag string) *dryrun.Tree {
				c.write(file, fmt.Sprintf(test.format, tag+"@"+old))
				return rig.Must[*dryrun.Tree](t)(dryrun.NewTree(rig.Must[[]dryrun.File](t)(cli.ReadTree(t.Context(), c.Dir))))
			}
			before := withTag("1")
			plan := rig.Must[*dryrun.Plan](t)(dryrun.ComputeOffline(t.Context(), dryrun.Input{
				Trust:    rig.Must[*fleet.Tree](t)(fleet.OpenTree(before, before.Root)).Written,
				Accepted: before, Base: before.Root, Tree: withTag("2"), Now: time.Now(),
			}))
			if warnings := strings.Join(plan.Warnings, "\n"); !strings.Contains(warnings, "--pin "+test.want+" --newest") {
				t.Fatalf("the plan does not name %s:\n%s\n%+v", test.want, warnings, plan.Refused)
			}
			next := c.publish("2")
			c.Target = test.want
			c.Newest = true
			c.pin("Edited " + file + ".")
			c.wantFile(file, fmt.Sprintf(test.format, "2@"+next))
		})
	}
}
