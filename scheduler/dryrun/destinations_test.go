package dryrun_test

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

func TestPlanChecksTheNewHostPath(t *testing.T) {
	f := newHostFleet(t)
	compose := func(path, node string) {
		f.write("deployments/blog/compose.yaml", `services: {db: {image: "db:1", volumes: ["`+path+`:/d"], deploy: {placement: {constraints: ["node.hostname == `+node+`"]}}}}`)
		f.write("deployments/blog/jaco.yaml", "routes: [{domain: "+node+".example.com, service: db, port: 80}]\n")
	}
	report := func(node, path string, content cluster.PathContent) {
		f.apply(&cluster.ReportVolumes{Node: node, Paths: []cluster.PathReport{{Path: path, Content: content, Claim: f.verifier.View().Claim}}})
	}
	compose("/srv/hq", "node-2")
	f.push()
	f.settle()
	report("node-2", "/srv/hq", cluster.PathFilled)
	for _, c := range []struct{ path, node string }{{"/srv/new", "node-2"}, {"/srv/hq", "node-1"}} {
		compose(c.path, c.node)
		f.lacks(c.node + " " + c.path)
		p := f.plan()
		if len(p.Warnings) != 1 || !strings.Contains(p.Warnings[0], "would keep running: service db would start on the empty host path "+c.path) || len(p.Replicas) > 0 {
			t.Errorf("before the copy: the warnings are %q, and the replicas %q", p.Warnings, planned(p))
		}
		f.lacks()
		p = f.plan()
		if got := strings.Join(p.Warnings, "\n"); !strings.Contains(got, "it will use the content") || strings.Contains(got, "copy") || len(p.Replicas) != 1 {
			t.Errorf("after the copy: the warnings are %q, and the replicas %q", got, planned(p))
		}
	}

	f.push()
	for content, domain := range []string{"node-2.example.com", "node-1.example.com"} {
		report("node-1", "/srv/hq", []cluster.PathContent{cluster.PathEmpty, cluster.PathFilled}[content])
		f.settle()
		if routes := verified.ScheduledView(f.state.Read(), f.verifier.View()).Deployments["blog"].Desired.Routes; routes[0].Domain != domain {
			t.Errorf("the edge serves %+v, want %s", routes, domain)
		}
	}
}

func TestPlanChecksTheNewNodeOfAServiceWithoutVolumes(t *testing.T) {
	f := newHostFleet(t)
	f.write("deployments/blog/compose.yaml", `services: {web: {image: "web:1", volumes: ["/srv/web.conf:/web.conf:ro"]}}`)
	f.write("deployments/blog/jaco.yaml", "services: [{name: web, placement: hosts, hosts: [node-1]}]\n")
	f.push()
	f.settle()
	f.edit("deployments/blog/jaco.yaml", "node-1", "node-2")
	f.lacks("node-2 /srv/web.conf")
	if p := f.plan(); len(p.Warnings) != 1 || !strings.Contains(p.Warnings[0], "service web needs host path /srv/web.conf, which does not exist on node node-2") {
		t.Errorf("the warnings are %q", p.Warnings)
	}
	f.lacks()
	if p := f.plan(); len(p.Warnings) > 0 || len(p.Replicas) != 1 {
		t.Errorf("after the copy, the warnings are %q, and the replicas %q", p.Warnings, planned(p))
	}
}
