package preview_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// newHostFleet returns a fleet whose deployment blog may mount host paths and devices.
func newHostFleet(t *testing.T) *fleet {
	f := newFleet(t)
	f.apply(&cluster.SetFormat{Format: cluster.FormatNewest})
	for _, node := range []string{"node-1", "node-2", "node-3"} {
		f.apply(&cluster.ReportVolumes{Node: node, Complete: true})
	}
	f.write("trust.yaml", fmt.Sprintf(fleetFile, 2)+"  - {deployment: blog, privileges: [\"bind:/srv/**\", devices, \"network:lan\"]}\n")
	f.push()
	return f
}

// lacks makes the nodes report that they have everything except the given objects, such as "node-2 /dev/fuse".
func (f *fleet) lacks(absent ...string) {
	f.checkRequirements = func(_ context.Context, node string, all []verified.Requirement) (results []verified.Presence, _ error) {
		for _, r := range all {
			if slices.Contains(absent, node+" "+r.Name) {
				results = append(results, verified.Absent)
			} else {
				results = append(results, verified.Present)
			}
		}
		return results, nil
	}
}

func TestPlanChecksTheDestinationOfAMove(t *testing.T) {
	f := newHostFleet(t)
	f.write("deployments/blog/compose.yaml", `services:
  db: {image: "db:1", volumes: ["data:/d", "/srv/shop/db/init.sql:/init.sql:ro"], devices: [/dev/fuse], networks: [lan]}
  dump: {image: "dump:1", pull_policy: never, volumes: ["data:/d:ro"]}
networks: {lan: {external: true}}
volumes: {data: {x-jaco-node: node-1}}
`)
	f.push()
	f.settle()
	f.edit("deployments/blog/compose.yaml", "node-1", "node-2")
	for absent, c := range map[string]struct {
		warning string
		moves   bool
	}{
		"/srv/shop/db/init.sql": {warning: "cannot move to node node-2: service db needs host path /srv/shop/db/init.sql, which does not exist on node node-2"},
		"/dev/fuse":             {warning: "service db needs device /dev/fuse"},
		"lan":                   {warning: "service db needs external network lan"},
		"dump:1":                {warning: "service dump needs image dump:1"},
		"db:1":                  {warning: "blog/db: node node-2 does not have image db:1 yet", moves: true},
		"nothing":               {moves: true},
	} {
		f.lacks("node-2 " + absent)
		p := f.plan()
		got := strings.Join(p.Warnings, "\n")
		if !strings.Contains(got, c.warning) || (got == "") != (c.warning == "") || (len(p.Replicas) > 0) != c.moves {
			t.Errorf("without %s: the warnings are %q, and the replicas %q", absent, got, planned(p))
		}
	}
	f.checkRequirements = func(context.Context, string, []verified.Requirement) ([]verified.Presence, error) {
		return nil, errors.New("unreachable")
	}
	if got := strings.Join(f.plan().Warnings, "\n"); !strings.Contains(got, "not checked whether node node-2 has host path /srv/shop/db/init.sql") {
		t.Errorf("without an answer, the warnings are %q", got)
	}
}
