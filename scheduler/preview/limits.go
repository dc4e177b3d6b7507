package preview

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// warnLimits warns about the limits that the repository would almost reach after the change. It
// omits the limits of unchanged deployments, which may belong to other teams.
func (p *planner) warnLimits() {
	warnings := slices.Concat(p.policy.NearLimits(), p.clusterSettings().NearLimits)
	var total desired.Size
	for name, d := range p.old {
		if p.next[name] == nil && !p.removed(name) {
			total = total.Add(d.Size)
		}
	}
	for _, d := range p.next {
		total, warnings = total.Add(d.Size), append(warnings, d.NearLimits...)
	}
	warnings = append(warnings, total.NearLimits(verified.MaxFleetSize(p.verifyOptions().Rules))...)
	p.plan.Warnings = append(p.plan.Warnings, warnings.Messages()...)
}
