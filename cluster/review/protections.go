package review

import (
	"fmt"
	"reflect"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// missingProtections lists the open routes of other environments to the paths that a change of production protects.
func missingProtections(c *signing.Comparison, trust *signing.Trust, before, after *desired.Deployment) (list []string) {
	if reflect.DeepEqual(before.Routes, after.Routes) {
		return nil
	}
	oldProduction := desired.Production{Deployment: before}
	production := desired.Production{Deployment: after}
	for _, d := range furtherEnvironments(c, trust) {
		for _, r := range production.AddRisksTo(d).Risks.AddedTo(oldProduction.AddRisksTo(d)) {
			list = append(list, fmt.Sprintf("in %s, %s; repeat `auth` and `allow` in %s, or write `auth: none` there",
				d.Reference(), r.Problem.Message, r.Problem.File))
		}
	}
	return list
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
