package status

import (
	"fmt"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// ProposedRelease is a release that has an approval, but has not reached the branch.
type ProposedRelease struct {
	Deployment string   `json:"deployment"`
	Revision   string   `json:"revision"` // the commit that the first approver has signed
	Have       []string `json:"have"`
	// Review is the command that tells a signer how to approve the release.
	Review string `json:"review"`
}

// String names the approvers of the release.
func (r ProposedRelease) String() string {
	return fmt.Sprintf("a release is approved by %s, but has not reached the branch", cluster.ListNames(r.Have))
}

// ProposedReleases describes the releases of cluster.Sync. The view may be nil.
func ProposedReleases(view *verified.View, recorded []signing.Pending) (releases []ProposedRelease) {
	if view == nil {
		return nil
	}
	for _, r := range recorded {
		if folder, _ := signing.SplitUnitName(view.Environments, r.Unit); desired.CheckName(folder) != nil {
			continue // another node has written the name, which becomes part of a command
		}
		releases = append(releases, ProposedRelease{
			Deployment: r.Unit, Revision: hashText(r.Revision), Have: emptyNotNil(r.Have), Review: "jaco audit review " + view.DisplayName(r.Unit),
		})
	}
	return releases
}
