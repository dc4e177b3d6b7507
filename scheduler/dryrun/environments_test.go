package dryrun

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/signing"
)

// environmentTrust lets alice approve production, and bob approve staging.
const environmentTrust = `version: 1
root: {threshold: 1, signers: [alice]}
signers:
  alice: {keys: ["` + aliceKey + `"]}
  bob: {keys: ["` + bobKey + `"]}
environments: [staging, prod]
rules:
  - {paths: ["deployments/**"], signers: [bob], approvals: 1}
  - {paths: ["deployments/**"], environments: [prod], signers: [alice], approvals: 1}
`

const withData = "services: {web: {image: \"web:${TAG:-1}\", volumes: [data:/data]}}\nvolumes: {data: {}}\n"

// fleet maps paths to file contents.
type fleet map[string]string

// with returns a copy of f with other files. An empty content removes a file.
func (f fleet) with(other fleet) fleet {
	all := maps.Clone(f)
	maps.Copy(all, other)
	maps.DeleteFunc(all, func(_, content string) bool { return content == "" })
	return all
}

func (f fleet) tree(t *testing.T) *Tree {
	t.Helper()
	var pairs []string
	for path, content := range f {
		pairs = append(pairs, path, content)
	}
	return fileTree(t, pairs...)
}

func twoEnvironments() fleet {
	return fleet{
		"trust.yaml": environmentTrust, "deployments/shop/compose.yaml": withData,
		"deployments/shop/env/prod/.env": "TAG=1\n", "deployments/shop/env/staging/.env": "TAG=1\n",
	}
}

// planEnvironments returns the offline plan for a change.
func planEnvironments(t *testing.T, before, change fleet, environments ...string) *Plan {
	t.Helper()
	base := before.tree(t)
	trust, err := signing.LoadTreeTrust(base, base.Root)
	if err != nil {
		t.Fatal(err)
	}
	p, err := ComputeOffline(t.Context(), Input{
		Tree: before.with(change).tree(t), Trust: trust, Accepted: base, Base: base.Root, Environments: environments,
		Now: time.Date(2026, 11, 23, 12, 0, 0, 0, time.UTC),
	})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestPlanCoversEachEnvironment(t *testing.T) {
	shared := fleet{"deployments/shop/compose.yaml": strings.Replace(withData, "web:$", "next:$", 1)}
	for _, c := range []struct {
		name         string
		change       fleet
		environments []string
		want         []string
	}{
		{"a shared file", shared, nil, []string{"shop staging [bob]", "shop prod [alice]", "shop staging web", "shop prod web"}},
		{"one environment's file", fleet{"deployments/shop/env/staging/.env": "TAG=2\n"}, nil, []string{"shop staging [bob]", "shop staging web"}},
		{"another cluster's file", fleet{"deployments/shop/env/staging/.env": "TAG=2\n"}, []string{"prod"}, nil},
		{"one cluster", shared, []string{"prod", "staging"}, []string{"shop prod [alice]", "shop--staging staging [bob]", "shop prod web", "shop--staging staging web"}},
		{"no environments", fleet{"deployments/blog/compose.yaml": one}, nil, []string{"blog staging [bob]", "blog prod [alice]", "blog  web"}},
		{"cluster files", fleet{"clusters/prod.yaml": "sync: {interval: 10s}\n"}, nil, []string{"cluster prod [alice]"}},
	} {
		p := planEnvironments(t, twoEnvironments(), c.change, c.environments...)
		var got []string
		for _, u := range p.Units {
			got = append(got, fmt.Sprint(u.Unit, " ", u.Environment, " ", u.Needs[0].Eligible))
		}
		for _, d := range p.Deployments {
			got = append(got, d.Name+" "+d.Environment+" "+d.Services[0].Service)
		}
		if diff := cmp.Diff(c.want, got); diff != "" || len(p.Refused)+len(p.Warnings) > 0 {
			t.Errorf("%s: refused %v, warnings %q\n%s", c.name, p.Refused, p.Warnings, diff)
		}
	}
}

func TestPlanNamesTheChangedClusterFile(t *testing.T) {
	const own, shared, slow, fast = "clusters/prod.yaml", "cluster.yaml", "sync: {interval: 60s}\n", "sync: {interval: 10s}\n"
	for _, c := range []struct {
		name           string
		before, change fleet
		want           string
	}{
		{"the shared file changes", fleet{shared: slow}, fleet{shared: fast}, shared},
		{"the environment's file is added", fleet{shared: slow}, fleet{own: fast}, own},
		{"the environment's file changes", fleet{shared: slow, own: slow}, fleet{own: fast}, own},
		{"the environment's file is deleted", fleet{shared: slow, own: fast}, fleet{own: ""}, own},
	} {
		p := planEnvironments(t, twoEnvironments().with(c.before), c.change, "prod")
		want := []string{c.want}
		if len(p.Units) != 1 || !slices.Equal(p.Units[0].Files, want) || !slices.Equal(p.Units[0].Needs[0].Files, want) {
			t.Errorf("%s: got %+v, want the file %s", c.name, p.Units, c.want)
		}
	}
}

func TestPlanOfAMoveIntoAnEnvironment(t *testing.T) {
	before := fleet{"trust.yaml": environmentTrust, "deployments/shop/compose.yaml": withData, "deployments/shop/.env": "TAG=7\n"}
	p := planEnvironments(t, before, fleet{"deployments/shop/.env": "", "deployments/shop/env/prod/.env": "TAG=7\n"}, "prod", "staging")
	if len(p.Deployments) != 1 || p.Deployments[0].Name != "shop" || len(p.Deployments[0].Services)+len(p.Volumes)+len(p.Refused)+len(p.Warnings) > 0 {
		t.Errorf("%+v", p)
	}
}

func TestPlanRefusalsWithEnvironments(t *testing.T) {
	const override, restore = "deployments/shop/env/staging/compose.yaml", "x-jaco-restore: {backup: latest, cluster: 0123456789abcdef, volume: shop/data}"
	volume := func(fields string) string { return strings.Replace(withData, "data: {}", "data: {"+fields+"}", 1) }
	oneCluster, stagingFirst := []string{"prod", "staging"}, []string{"staging", "prod"}
	for _, c := range []struct {
		name, allow  string
		change       fleet
		environments []string
		want         string // "" if nothing is refused
	}{
		{"a broken cluster file", "", fleet{"clusters/prod.yaml": "snyc: {}\n"}, nil, "clusters/prod.yaml "},
		{"production's volume by its Docker name", `{deployment: shop, privileges: ["volume:jaco_shop_data"]}`, fleet{override: volume("external: true, name: jaco_shop_data")}, oneCluster,
			"give this service a volume of its own"},
		{"production's volume by its deployment", "", fleet{override: volume("x-jaco-from: shop--prod/data")}, stagingFirst, "belongs to the environment prod"},
		{"production's backup by its deployment", "", fleet{override: volume("x-jaco-restore: {backup: latest, volume: shop--prod/data}")}, stagingFirst, "belongs to the environment prod"},
		{"production's backup from a folder without environments", "", fleet{"deployments/thief/compose.yaml": volume(restore)}, []string{"staging"}, "restore:0123456789abcdef/shop/data"},
		{"production's backup on another cluster", "", fleet{override: volume(restore)}, []string{"staging"}, "restore:0123456789abcdef/shop/data"},
		{"production's backup on this cluster", "", fleet{override: volume(restore)}, oneCluster,
			`- {deployment: shop, environments: [staging], privileges: ["restore:0123456789abcdef/shop/data"]}`},
		{"production's backup with the privilege", `{deployment: shop, environments: [staging], privileges: ["restore:0123456789abcdef/shop/data"]}`, fleet{override: volume(restore)}, oneCluster, ""},
		{"a rename in both environments", "", fleet{
			"deployments/shop/compose.yaml": "", "deployments/shop/env/prod/.env": "", "deployments/shop/env/staging/.env": "",
			"deployments/store/compose.yaml": volume("x-jaco-from: shop/data"), "deployments/store/env/prod/.env": "TAG=1\n", "deployments/store/env/staging/.env": "TAG=1\n",
		}, oneCluster, ""},
	} {
		p := planEnvironments(t, twoEnvironments().with(fleet{"trust.yaml": environmentTrust + "allow: [" + c.allow + "]\n"}), c.change, c.environments...)
		got := ""
		for _, r := range p.Refused {
			got += r.File + " " + r.Message + "\n"
		}
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestPlanWarnsOfIgnoredFiles(t *testing.T) {
	p := planEnvironments(t, twoEnvironments(), fleet{
		"cluster.yml": "{}", "clusters/prod.yml": "{}", "clusters/qa.yaml": "{}", "clusters/flux/system.yaml": "{}",
		"deployments/shop/env/stagin/.env": "A=1", "deployments/blog/compose.yaml": one, "deployments/blog/env/production/.env": "A=1",
	})
	want := []string{
		"cluster.yml is ignored: rename it to cluster.yaml",
		"clusters/prod.yml is ignored: rename it to clusters/prod.yaml",
		"clusters/qa.yaml is ignored: trust.yaml declares only the environments staging, prod",
		"deployments/blog/env/production is not a declared environment, so the deployment runs on the shared files only",
		"deployments/shop/env/stagin is not a declared environment, so no cluster reads it",
	}
	if !slices.EqualFunc(p.Warnings, want, strings.HasPrefix) {
		t.Errorf("warnings: %q", p.Warnings)
	}
}
