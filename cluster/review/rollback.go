package review

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// SetRollback changes the review of the comparison c into the review of a rollback from the deployment "running" to
// the comparison's new content. The effects and dangers then describe the deployment that will run, in which the kept
// services, the restrictions of routes and the places of the volumes do not change.
func (r *Review) SetRollback(c *signing.Comparison, running *desired.Deployment, kept []string) {
	release := After(c)
	if running == nil || release == nil {
		return
	}
	back := verified.AfterRollback(running, release, kept)
	ofFiles := dangers(Before(c), release)
	r.Dangers = slices.DeleteFunc(r.Dangers, func(danger string) bool { return slices.Contains(ofFiles, danger) })
	r.Dangers = append(r.Dangers, dangers(running, back)...)
	for i := range back.Services {
		s := &back.Services[i]
		now := running.Service(s.Name)
		isChanged := now == nil || now.SpecHash != s.SpecHash
		if s.Job && !s.Triggered() && isChanged {
			r.Dangers = append(r.Dangers, "the older version of job "+s.Name+" runs again, on the present data")
		}
	}
	r.setChanges(running, back)
}
