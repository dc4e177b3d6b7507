package edgestate

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/desired"
)

func TestMetadataAccess(t *testing.T) {
	r, view := edgeRig(t), edgeView()
	shop, blog := view.Deployments["shop"], view.Deployments["blog"] // they share the network front
	privilege := []string{desired.PrivilegeCloudMetadata}
	var previous *State
	check := func(when string, want *MetadataAccess) {
		t.Helper()
		state, _ := Build(r.State.Read(), view, "node-2", nil, previous)
		if previous != nil && state.Same(previous) != cmp.Equal(previous.Metadata, want) {
			t.Errorf("%s: Same does not compare the access", when)
		}
		previous = &state
		if diff := cmp.Diff(want, state.Summary().Metadata); diff != "" {
			t.Errorf("%s (-want +got):\n%s", when, diff)
		}
	}
	check("an existing policy", nil)

	view.RestrictsMetadata = true
	check("no privilege", &MetadataAccess{})

	shop.Allowed = privilege
	check("one deployment", &MetadataAccess{Networks: []string{"jaco_shop_back"}})

	blog.Allowed = privilege
	check("both deployments", &MetadataAccess{Networks: []string{"front", "jaco_shop_back"}})

	shop.Privileges, shop.Allowed = privilege, nil // the revision was accepted with the privilege
	check("withdrawn", &MetadataAccess{})

	view.RestrictsMetadata, view.TrustUnreadable = false, true
	check("an unreadable policy", &MetadataAccess{})
}
