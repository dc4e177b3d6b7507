package signing

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

func TestResolve(t *testing.T) {
	p := Position{Environments: []string{"prod", "staging"}, Units: map[string]Unit{
		"shop":          {Tree: Hash{1}, Folder: "shop", Environment: "prod"},
		"shop--staging": {Tree: Hash{2}, Folder: "shop", Environment: "staging"},
		"blog":          {Tree: Hash{3}},
		"old--staging":  {Tree: Hash{4}}, // approved before the cluster had staging
	}}
	for name, want := range map[string]string{
		"shop@prod": "shop", "shop@staging": "shop--staging", "blog": "blog", "blog@prod": "blog", "old--staging": "old--staging",
		"shop": "", "shop--staging": "", "shop--staging@prod": "", "shop@qa": "", "old@staging": "",
	} {
		if got, found := p.Resolve(name); got != want || found != (want != "") {
			t.Errorf("Resolve(%q) = %q, %t; want %q", name, got, found, want)
		}
	}
	if got, found := (Position{}).Resolve("shop@prod"); found {
		t.Errorf("a cluster without environments resolves shop@prod to %q", got)
	}
}

func TestEnvironmentTree(t *testing.T) {
	r := newTestRepo(t)
	own := edits{"compose.yaml": "1", "env/shared.env": "2", "env/prod/.env": "3", "env.txt": "4"}
	all := edits{"env/staging/.env": "5", "env/typo/.env": "6"}
	maps.Copy(all, own)
	folder, computed := r.tree(all), Objects{}
	got, err := EnvironmentTree(r, folder, "prod", computed)
	if err != nil {
		t.Fatal(err)
	}
	if names, err := environmentFolders(func(id Hash) ([]TreeEntry, error) { return ReadTree(computed.Over(r), id) }, got); err != nil || len(names) != 1 {
		t.Errorf("the computed tree has the environments %v, error %v", names, err)
	}
	if want := r.tree(own); got != want {
		t.Errorf("tree %s, want %s", got, want)
	}
	if got, err := EnvironmentTree(r, folder, "qa", computed); err != nil || !got.IsZero() {
		t.Errorf("an environment without a folder has tree %s, error %v", got, err)
	}
}

func TestTrustEnvironments(t *testing.T) {
	r := newTestRepo(t)
	parse := func(lines ...string) (*Trust, error) {
		return ParseTrust([]byte(r.trustText(1, lines...)), trustFiles(r))
	}
	trust, err := parse(
		`  - {paths: ["deployments/shop/**"], environments: [prod], signers: [alice]}`,
		"environments: [staging, prod]",
		"clusters: {main: {id: 0123456789012345, environments: [staging, prod], ca: [sha256:"+strings.Repeat("a", 64)+"]}}",
		"allow:",
		`  - {deployment: shop, privileges: ["bind:/srv/{deployment}"]}`,
		`  - {deployment: shop, environments: [prod], privileges: [devices]}`,
		`  - {deployment: "*", environments: [staging], privileges: ["bind:/tmp/{deployment}"]}`)
	if err != nil {
		t.Fatal(err)
	}
	const path = "deployments/shop/compose.yaml"
	if got := fmt.Sprint(trust.approvers(path, testNow), trust.In("prod").approvers(path, testNow), trust.In("prod").In("staging").approvers(path, testNow)); got != "[bob] [alice] [bob]" {
		t.Errorf("approvers without an environment, in prod and in staging: %s", got)
	}
	p := Position{Environments: trust.Extend([]string{"prod"}, "0123456789012345")}
	if !slices.Equal(p.Environments, []string{"prod", "staging"}) || trust.Extend(nil, "fedcba9876543210") != nil {
		t.Errorf("extended to %v", p.Environments)
	}
	if got := fmt.Sprint(trust.UnitPrivileges(p, "shop"), trust.UnitPrivileges(p, "shop--staging")); got != "[bind:/srv/shop devices] [bind:/tmp/shop--staging]" {
		t.Errorf("privileges: %s", got)
	}
	for text, want := range map[string]string{
		"environments: [a--b]": "invalid environment name",
		`  - {paths: ["deployments/**"], environments: [prod]}`:                                                                     "is not declared",
		"environments: [a]\nallow: [{deployment: shop, environments: [], privileges: []}]":                                          "the list is empty",
		"environments: [a]\nclusters: {x: {id: abc, environments: [a]}}":                                                            "16 lower-case",
		"environments: [a]\nclusters: {x: {id: 0123456789abcdef, environments: [a], ca: [abc]}}":                                    "expected sha256:",
		"environments: [a]\nclusters: {x: {id: 0123456789abcdef, environments: [a]}, z: {id: 0123456789abcdef, environments: [a]}}": "already listed",
	} {
		if _, err := parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v, want %q", text, err, want)
		}
	}
}
