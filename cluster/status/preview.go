package status

import (
	"strings"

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
