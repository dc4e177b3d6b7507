package status

import (
	"fmt"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

// ProposedRelease is a release that has an approval, but has not reached the branch.
type ProposedRelease struct {
	Deployment string   `json:"deployment"`
	Revision   string   `json:"revision"` // the commit that the first approver has signed
	Have       []string `json:"have"`
	// Review is the command that tells a signer how to approve the release. It is "" with Unfit.
	Review string `json:"review"`
	// Unfit says why the release is no longer offered; see Status.UnfitBuild.
	Unfit string `json:"unfit,omitempty"`
}

// String names the approvers of the release.
func (r ProposedRelease) String() string {
	if r.Unfit != "" {
		return fmt.Sprintf("a release is approved by %s, but %s", cluster.ListNames(r.Have), r.Unfit)
	}
	return fmt.Sprintf("a release is approved by %s, but has not reached the branch", cluster.ListNames(r.Have))
}

// Step returns what to do about the release. The name is the deployment's display name.
func (r ProposedRelease) Step(name string) Step {
	if r.Unfit != "" {
		return Step{Text: "To take your approval back",
			Command: "jaco audit review " + ShellName(name) + " --withdraw --sign"}
	}
	return Step{Text: "To approve it", Command: ReviewCommand}
}

// Unfit explains why a build should not be released. The zero value means that nothing is known against it.
type Unfit struct {
	Reason string
	// IsSuspect is set if a compromised key may have chosen the build. Otherwise an environment has rolled it back.
	IsSuspect bool
}

// UnfitBuild says whether another environment has found a build unfit for the release to the deployment "target".
// The tags are those that the release would set. Status, the review and the image bot all ask this function.
func (s *Status) UnfitBuild(target string, tags []string) (unfit Unfit) {
	folder, _ := signing.SplitUnitName(s.Cluster.Environments, target)
	hasTag := func(image string) bool {
		return slices.ContainsFunc(tags, func(tag string) bool { return strings.HasSuffix(image, ":"+tag) })
	}
	for i := range s.Deployments {
		switch d := &s.Deployments[i]; {
		case d.Folder != folder, d.Name == target, d.Preview != nil, !slices.ContainsFunc(d.UnfitImages, hasTag):
		case d.Sync == AxisSuspect:
			return Unfit{Reason: d.DisplayName() + " is Suspect, so a compromised key may have chosen this build",
				IsSuspect: true}
		default:
			unfit.Reason = d.DisplayName() + " has rolled this build back"
		}
	}
	return unfit
}
