package verifier

import (
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/desired"
)

// TestMetadataRestriction checks that only the root signers control the restriction and the privilege,
// and that neither changes a running revision.
func TestMetadataRestriction(t *testing.T) {
	b := newBench(t)
	b.claim(b.deploy(b.alice, "shop", "web:1"), nil)
	before := b.View().Deployments["shop"]
	want := func(when string, restricted, granted bool) {
		t.Helper()
		view := b.View()
		shop := view.Deployments["shop"]
		if view.RestrictsMetadata != restricted || view.TrustUnreadable || slices.Contains(shop.Allowed, desired.PrivilegeCloudMetadata) != granted {
			t.Errorf("%s: restricted %t, privileges %q, refusal %+v", when, view.RestrictsMetadata, shop.Allowed, view.Refusal)
		}
		if shop.Outdated != nil || shop.Claim != before.Claim || shop.Desired.Service("web").SpecHash != before.Desired.Service("web").SpecHash {
			t.Errorf("%s: the revision has changed: %+v", when, shop)
		}
	}
	want("a policy without the field", true, false)
	if !b.View().NamesInEnvironment {
		t.Error("without service_names, names leave their environment")
	}
	b.claim(b.commitTrust(2, "cloud_metadata: open\n"), nil)
	want("one signed line", false, false)
	b.claim(b.commitTrust(3, "allow: [{deployment: shop, privileges: [cloud-metadata]}]\n"), nil)
	want("granted", true, true)
	b.claim(b.commit(b.mallory, map[string]string{"trust.yaml": strings.Replace(trustText, "version: 1", "version: 4", 1)}), nil)
	want("removed without a root signer", true, true)
}
