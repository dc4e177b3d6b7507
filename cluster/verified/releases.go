package verified

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// A release is a revision that has converged. Revisions that run the same, such as those that differ
// only in a comment, count as one release. A rollback tag chooses among a deployment's earlier releases.

// recentReleases is the number of earlier releases that are always recorded.
const recentReleases = 3

// ReleasesBefore returns the value of DeploymentStatus.Releases once revision a has converged. If the
// recent releases differ from a only in their images, the result also has the last release with other
// settings. An image bot would otherwise displace that release within a day.
func (a *Accepted) ReleasesBefore(s cluster.DeploymentStatus) []signing.Hash {
	var releases []*Accepted
	hasOtherSettings := false
	for _, commit := range slices.Concat([]signing.Hash{s.Converged}, s.Releases) {
		r := a.Previous.Find(commit)
		if r == nil || RunsTheSame(r.Desired, a.Desired) {
			continue
		}
		firstOtherSettings := !hasOtherSettings && differenceOf(r.Desired, a.Desired).settings
		if firstOtherSettings || len(releases) < recentReleases {
			releases = append(releases, r)
		}
		hasOtherSettings = hasOtherSettings || firstOtherSettings
	}
	return commitsOf(releases)
}

// releases returns the last converged revision followed by the earlier releases. It omits the revisions
// that the view does not have. The receiver must be the newest revision.
func (a *Accepted) releases(s cluster.DeploymentStatus) (releases []*Accepted) {
	for _, commit := range slices.Concat([]signing.Hash{s.Converged}, s.Releases) {
		if r := a.Find(commit); r != nil {
			releases = append(releases, r)
		}
	}
	// The versions that set no RequestedAt recorded no releases either. Assume that the previous
	// revision converged, unless it is known to have failed.
	if unrecorded := len(s.Releases) == 0 && s.Converged == a.Revision && a.RequestedAt.IsZero(); unrecorded {
		for r := a.Previous; r != nil; r = r.Previous {
			if r.Revision != s.RolledBack && r.Revision != a.Revision {
				return append(releases, r)
			}
		}
	}
	return releases
}

// RunsTheSame reports whether a plan lists no change between two revisions.
func RunsTheSame(a, b *desired.Deployment) bool {
	sameSpecs := slices.EqualFunc(a.Services, b.Services, func(x, y desired.Service) bool { return x.SpecHash == y.SpecHash })
	return a == b || sameSpecs && len(desired.Diff(a, b)) == 0
}

// difference classifies the changes between two revisions.
type difference struct {
	images   []string // the services whose image differs
	settings bool     // anything else differs
}

func differenceOf(a, b *desired.Deployment) (d difference) {
	for _, change := range desired.Diff(a, b) {
		if !change.OnlyImage(a, b) {
			d.settings = true
		} else if a.Service(change.Service).Container.Image != b.Service(change.Service).Container.Image {
			d.images = append(d.images, change.Service)
		}
	}
	return d
}
