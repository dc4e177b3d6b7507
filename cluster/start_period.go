package cluster

import "slices"

// hasStartPeriods reports whether a report has a StartPeriod.
func (c *ReportReplicas) hasStartPeriods() bool {
	return slices.ContainsFunc(c.Reports, func(p ReplicaReport) bool { return p.StartPeriod != 0 })
}

// hasStartPeriods reports whether a new replica has a StartPeriod. Applying the plan ignores it.
func (c *ApplyPlan) hasStartPeriods() bool {
	return slices.ContainsFunc(c.Create, func(r Replica) bool { return r.StartPeriod != 0 })
}
