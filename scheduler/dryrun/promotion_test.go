package dryrun

import (
	"slices"
	"strings"
	"testing"
)

func TestPlanListsReceipts(t *testing.T) {
	before := twoEnvironments()
	before["trust.yaml"] += `  - {paths: ["deployments/**"], environments: [prod], signers: [alice], verified_in: {environment: staging, for: 30m}}
clusters: {test: {id: fedcba9876543210, environments: [staging], ca: ["sha256:` + strings.Repeat("a", 64) + "\"]}}\n"
	receipt := []VerifiedIn{{Environment: "staging", For: "30m0s"}}
	for name, c := range map[string]struct {
		change fleet
		want   []VerifiedIn
	}{
		"shared file": {fleet{"deployments/shop/nginx.conf": "x"}, receipt},
		"image":       {fleet{"deployments/shop/env/prod/.env": "TAG=2\n"}, receipt},
		"setting":     {fleet{"deployments/shop/env/prod/.env": "TAG=1\nWORKERS=4\n"}, nil},
	} {
		if units := planEnvironments(t, before, c.change, "prod").Units; len(units) != 1 || !slices.Equal(units[0].VerifiedIn, c.want) {
			t.Errorf("%s: got %+v, want %v", name, units, c.want)
		}
	}
}
