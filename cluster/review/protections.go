package review

import (
	"fmt"
	"reflect"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// addOpenRoutes adds the open routes of other environments to the paths that a change of production protects.
func (r *Review) addOpenRoutes(c *signing.Comparison, trust *signing.Trust, before, after *desired.Deployment) {
	if reflect.DeepEqual(before.Routes, after.Routes) {
		return
	}
	oldProduction := desired.Production{Deployment: before}
	production := desired.Production{Deployment: after}
	for _, d := range furtherEnvironments(c, trust) {
		for _, risk := range production.AddRisksTo(d).Risks.AddedTo(oldProduction.AddRisksTo(d)) {
			const format = "in %s, %s; repeat `auth` and `allow` in %s, or write `auth: none` there"
			r.Dangers = append(r.Dangers, fmt.Sprintf(format, d.Reference(), risk.Problem.Message, risk.Problem.File))
			r.OpenRoutes = append(r.OpenRoutes, risk.Problem.Message)
		}
	}
}

// furtherEnvironments returns the other valid deployments of a comparison's folder at its head. The result is empty
// unless the comparison is for a cluster's first environment.
func furtherEnvironments(c *signing.Comparison, trust *signing.Trust) (all []*desired.Deployment) {
	environments := clusterEnvironments(c, trust)
	if len(environments) == 0 || environments[0] != c.To.Environment {
		return nil
	}
	for _, environment := range environments[1:] {
		unit := signing.UnitName(environments, c.Folder, environment)
		other, err := trust.Compare(c.Source, signing.CompareRequest{Unit: unit, Environments: environments, Head: c.Head})
		if err != nil { // a broken environment must not block the review of production
			continue
		}
		if d := After(other); d != nil {
			all = append(all, d)
		}
	}
	return all
}

// clusterEnvironments returns the environments of the cluster that starts with a comparison's environment. A pull
// request is compared in one environment at a time, so the policy supplies the others.
func clusterEnvironments(c *signing.Comparison, trust *signing.Trust) []string {
	if len(c.Environments) != 1 {
		return c.Environments
	}
	for _, cluster := range trust.Clusters {
		if len(cluster.Environments) > 0 && cluster.Environments[0] == c.To.Environment {
			return cluster.Environments
		}
	}
	return trust.Environments
}
