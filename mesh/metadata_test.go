package mesh

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/mesh/firewall"
)

func TestPlanRestrictsMetadata(t *testing.T) {
	state := shop()
	state.Metadata = &edgestate.MetadataAccess{Networks: []string{"jaco_shop_back"}}
	plan, err := Build(state, Local{Interface: "jaco0"})
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(firewall.Render(plan.Firewall).String(), "set no_metadata")
	restricted, _, _ := strings.Cut(rest, "}")
	for _, b := range plan.Firewall.Bridges {
		if strings.Contains(restricted, b.Name) == (b.Network == "jaco_shop_back") {
			t.Errorf("bridge %s of network %s: the restricted bridges are %s", b.Name, b.Network, restricted)
		}
	}
}
