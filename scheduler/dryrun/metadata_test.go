package dryrun

import (
	"strings"
	"testing"
)

func TestPlanNamesLostMetadataAccess(t *testing.T) {
	const (
		shop, blog = "deployments/shop/compose.yaml", "deployments/blog/compose.yaml"
		owner      = "networks: {default: {name: front}}\n"
		guest      = "networks: {default: {external: true, name: front}}\n"
		open       = "cloud_metadata: open\n"
		restricted = "cloud_metadata: restricted\n"
		grant      = ", cloud-metadata"
		lacks      = " will lose access to the cloud's metadata service"
		shares     = "shop will lose access to the cloud's metadata service through network front, because blog is also"
	)
	trust := func(setting, forShop, forBlog string) fleet {
		return fleet{"trust.yaml": environmentTrust + setting + "allow: [{deployment: shop, privileges: ['network:front'" + forShop +
			"]}, {deployment: blog, privileges: ['network:front'" + forBlog + "]}]\n"}
	}
	shared := fleet{shop: one + owner, blog: one + guest}
	for name, test := range map[string]struct {
		before, change fleet
		want           []string
	}{
		"restricted":           {nil, trust(restricted, "", ""), []string{"blog, shop" + lacks}},
		"one privilege":        {nil, trust(restricted, grant, ""), []string{"blog" + lacks}},
		"both privileges":      {shared, trust(restricted, grant, grant), nil},
		"a shared network":     {shared, trust(restricted, grant, ""), []string{"blog" + lacks, shares}},
		"withdrawn":            {trust(restricted, grant, ""), trust(restricted, "", ""), []string{"shop" + lacks}},
		"a new neighbour":      {trust(restricted, grant, "").with(fleet{shop: one + owner}), fleet{blog: one + guest}, []string{shares}},
		"already restricted":   {trust(restricted, "", ""), shared, nil},
		"no longer restricted": {trust(restricted, grant, ""), trust(open, "", ""), nil},
		"an internal network":  {fleet{shop: one + "networks: {default: {internal: true}}\n"}, trust(restricted, "", grant), nil},
		"a network of a node":  {fleet{blog: one + guest}, trust(restricted, grant, ""), nil},
	} {
		base := trust(open, "", "").with(fleet{shop: one, blog: one})
		if text, changes := test.change["trust.yaml"]; changes {
			test.change["trust.yaml"] = strings.Replace(text, "version: 1", "version: 2", 1)
		}
		p := planEnvironments(t, base.with(test.before), test.change, "prod")
		got := strings.Join(p.Warnings, "\n")
		if len(p.Refused) > 0 || strings.Count(got, lacks) != len(test.want) {
			t.Errorf("%s: want %q, got the warnings %q and the refusals %+v", name, test.want, got, p.Refused)
		}
		for _, want := range test.want {
			if !strings.Contains("\n"+got, "\n"+want) {
				t.Errorf("%s: the warnings %q lack %q", name, got, want)
			}
		}
	}
}
