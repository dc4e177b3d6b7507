package dryrun_test

import (
	"os"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// TestNewReaderReplacesNothing starts two services under a released format and under the newest format.
func TestNewReaderReplacesNothing(t *testing.T) {
	const file = "deployments/shop/db.sops.env"
	secret := string(rig.Must[[]byte](t)(os.ReadFile("../../desired/sops/testdata/other-recipient/db.sops.env")))
	for _, format := range []uint32{cluster.FormatRelease7, cluster.FormatNewest} {
		f := newFleetAt(t, format)
		f.write(file, secret)
		f.write("deployments/shop/compose.yaml", `services:
  db: {image: "pg:1", secrets: [db]}
  web: {image: "web:1", secrets: [db]}
secrets: {db: {file: db.sops.env}}
`)
		f.push()
		f.settle()
		before := f.running()
		if len(before) != 2 {
			t.Fatalf("the replicas are %+v, and the services %+v", before, f.input().Services)
		}
		if format != cluster.FormatNewest {
			f.apply(&cluster.SetFormat{Format: cluster.FormatNewest})
			f.verifyUntil("the new rules", func(v *verified.View) bool { return v.Rules == signing.RulesNewest })
		}

		f.write(file, secret+"sops_age__list_9__map_enc=key\nsops_age__list_9__map_recipient=age1new\n")
		p := f.plan()
		if len(p.Deployments[0].Services)+len(planned(p)) > 0 {
			t.Errorf("format %d: the plan of a new reader has %+v and %v", format, p.Deployments[0].Services, planned(p))
		}
		f.check("a new reader", "", p)
		f.wantSameReplicas(before)

		f.edit(file, "data:", "data:AAAA")
		p = f.plan()
		if len(p.Deployments[0].Services) != 2 || len(planned(p)) != 2 {
			t.Errorf("format %d: the plan of a new value has %+v and %v", format, p.Deployments[0].Services, planned(p))
		}
		f.check("a new value", "", p)
	}
}
