package dryrun

import (
	"slices"
	"strings"
	"testing"
)

func TestPlanOfAdoptedStacks(t *testing.T) {
	const (
		onShared = "networks: {default: {external: true, name: shared}}\n"
		database = "services: {db: {image: db}}\n" + onShared
		client   = "services: {web: {image: web, environment: [URL=pg://me@db:5432/x]}}\n" + onShared
	)
	trust := strings.Replace(environmentTrust, "environments: [staging, prod]\n", "", 1)
	trust, _, _ = strings.Cut(trust, "  - {paths: [\"deployments/**\"], environments")
	granted := strings.Replace(trust, "version: 1", "version: 2", 1) + "allow:\n"
	for _, name := range []string{"crm", "erp", "shop"} {
		granted += "  - {deployment: " + name + ", privileges: [\"network:shared\"]}\n"
	}
	first := fleet{
		"trust.yaml": granted, "cluster.yaml": "networks: {shared: {}}\n",
		"deployments/crm/compose.yaml": database, "deployments/shop/compose.yaml": client,
	}
	p := offline(t, fleet{"trust.yaml": trust}.tree(t), first.tree(t), nil)
	if len(p.Refused) != 2 || !strings.Contains(p.Refused[0].Message, "push the change to trust.yaml first") || len(p.Deployments) != 2 {
		t.Errorf("with the privileges in the same change: refused %+v, deployments %+v", p.Refused, p.Deployments)
	}
	for _, test := range []struct {
		name           string
		before, change fleet
		warning        string // the only warning
	}{
		{"second database", first, fleet{"deployments/erp/compose.yaml": database}, "shop/web mentions db, but that name does not resolve"},
		{"advice applied", first, fleet{"deployments/erp/compose.yaml": database, "deployments/shop/compose.yaml": strings.Replace(client, "@db", "@db.crm", 1)}, ""},
		{"ignored override file", first, fleet{"deployments/crm/compose.override.yaml": "services: {}\n"}, "although docker compose merges it"},
	} {
		p := offline(t, test.before.tree(t), test.before.with(test.change).tree(t), nil)
		unexpected := slices.ContainsFunc(p.Warnings, func(w string) bool { return test.warning == "" || !strings.Contains(w, test.warning) })
		if len(p.Refused) > 0 || unexpected || test.warning != "" && len(p.Warnings) != 1 {
			t.Errorf("%s: refused %+v, warnings %q, want only %q", test.name, p.Refused, p.Warnings, test.warning)
		}
	}
}
