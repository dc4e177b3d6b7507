package status

import (
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// Preview describes a preview environment.
type Preview struct {
	PullRequest string `json:"pull_request"` // "" if the environment is free
	URL         string `json:"url"`          // "" without an HTTP route
}

// previewOf returns the value of Deployment.Preview.
func previewOf(view *verified.View, deployment string) *Preview {
	if !view.IsPreview(deployment) {
		return nil
	}
	p := view.Deployments[deployment].Desired.Preview
	return &Preview{PullRequest: p.PullRequest(), URL: p.URL}
}

// String returns "free", or the pull request and its address.
func (p *Preview) String() string {
	if p.PullRequest == "" {
		return "free"
	}
	return strings.TrimSuffix("pull request "+p.PullRequest+" at "+p.URL, " at ")
}

// IsFreePreview reports whether the deployment is a valid preview environment without a pull request or containers. A change may
// wait for it, which Sync.Pending reports.
func (d *Deployment) IsFreePreview() bool {
	isUnused := d.Preview != nil && d.Preview.PullRequest == "" && len(d.Services) == 0
	return isUnused && d.Sync != AxisInvalid
}

// UnlimitedReach starts the warning about previews without `reach`. Their names follow it.
const UnlimitedReach = "`preview: true` lets unreviewed code reach the nodes and your LAN from"

// ReachAdvice returns the ways to end that warning for the deployment in a folder of the repository.
func ReachAdvice(folder string) string {
	return "To keep that access, write `preview: {reach: [0.0.0.0/0]}`.\n" +
		"To allow only public addresses, run: jaco status plan " + folder + " --patch | git apply"
}

// reachWarnings returns a warning for each folder that has previews without `reach`. The view may be nil.
func reachWarnings(view *verified.View, format uint32) (warnings []string) {
	if view == nil || format < cluster.FormatRelease7 {
		return nil
	}
	previews := map[string][]string{}
	for _, a := range view.Deployments {
		if d := a.Desired; d.IsPreview() && d.Preview.Reach == nil && !a.Removed {
			previews[d.Path()] = append(previews[d.Path()], d.Reference())
		}
	}
	for _, folder := range slices.Sorted(maps.Keys(previews)) {
		slices.Sort(previews[folder])
		warnings = append(warnings, UnlimitedReach+" "+cluster.ListNames(previews[folder])+"\n"+ReachAdvice(folder))
	}
	return warnings
}
