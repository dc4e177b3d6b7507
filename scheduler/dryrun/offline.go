package dryrun

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/signing"
)

// ComputeOffline returns the dry run without a cluster. It takes the tree in.Base as approved, and
// ignores in.Units.
//
// If in.Environments is set, it plans one cluster with those environments. Otherwise it plans
// each cluster that trust.yaml lists, and a separate cluster for each other declared environment.
func ComputeOffline(ctx context.Context, in Input) (*Plan, error) {
	for _, name := range in.Environments {
		if !in.Trust.Declares(name) {
			return nil, fmt.Errorf("trust.yaml does not declare the environment %s; declared environments: %s", name, strings.Join(orNone(in.Trust.Environments), ", "))
		}
	}
	clusters := [][]string{in.Environments}
	if len(in.Environments) == 0 && len(in.Trust.Environments) > 0 {
		clusters = assumedClusters(in.Trust)
	}
	var plans []*Plan
	for _, environments := range clusters {
		one := in
		one.Environments, one.Units = environments, nil
		if in.Accepted != nil {
			at, computed, err := in.Trust.PositionOfTree(in.Accepted, in.Base, environments)
			if err != nil {
				return nil, fmt.Errorf("read the HEAD commit: %w", err)
			}
			one.Units, one.Accepted = at.Units, computed.Over(in.Accepted)
		}
		plan, err := Compute(ctx, one)
		if err != nil {
			return nil, err
		}
		if len(in.Environments) == 0 {
			explainAssumedCluster(plan, in.Trust, environments)
		}
		plans = append(plans, plan)
	}
	return mergePlans(plans), nil
}

// explainAssumedCluster warns if a preview was refused in an environment for which the plan has assumed a separate
// cluster.
func explainAssumedCluster(plan *Plan, trust *signing.Trust, environments []string) {
	refusesPreview := slices.ContainsFunc(plan.Refused, func(r Refusal) bool { return r.Field == "preview" })
	if !refusesPreview || len(environments) != 1 || environments[0] == trust.Environments[0] {
		return
	}
	plan.Warnf(status.CodePlanIncomplete, "this plan assumes a separate cluster for %s, because `clusters` in trust.yaml does not place it beside another environment\n"+
		"To plan one cluster for both, add: --environment %s --environment %[1]s", environments[0], trust.Environments[0])
}

// assumedClusters returns the environments of each cluster that an offline dry run covers.
func assumedClusters(trust *signing.Trust) [][]string {
	var clusters [][]string
	for _, name := range trust.Environments {
		listed := false
		for _, c := range trust.Clusters {
			listed = listed || slices.Contains(c.Environments, name)
			known := slices.ContainsFunc(clusters, func(other []string) bool { return slices.Equal(other, c.Environments) })
			if slices.Index(c.Environments, name) == 0 && !known {
				clusters = append(clusters, c.Environments)
			}
		}
		if !listed {
			clusters = append(clusters, []string{name})
		}
	}
	return clusters
}

// mergePlans combines the offline plans of several clusters.
func mergePlans(plans []*Plan) *Plan {
	if len(plans) == 1 {
		return plans[0]
	}
	all := *plans[0]
	all.Environments = nil
	for _, p := range plans {
		all.Clusters = append(all.Clusters, p.Environments)
		for _, name := range p.Environments {
			if !slices.Contains(all.Environments, name) {
				all.Environments = append(all.Environments, name)
			}
		}
	}
	all.Refused = mergeLists(plans, func(p *Plan) []Refusal { return p.Refused }, func(r *Refusal, name string) { r.Environment = cmp.Or(r.Environment, name) })
	all.Units = mergeLists(plans, func(p *Plan) []Unit { return p.Units }, func(u *Unit, name string) { u.Environment = cmp.Or(u.Environment, name) })
	all.Deployments = mergeLists(plans, func(p *Plan) []Deployment { return p.Deployments },
		func(d *Deployment, name string) { d.Environment = cmp.Or(d.Environment, name) })
	all.Volumes = mergeLists(plans, func(p *Plan) []Volume { return p.Volumes }, func(v *Volume, name string) { v.Environment = cmp.Or(v.Environment, name) })
	all.Secrets = mergeLists(plans, func(p *Plan) []SecretReaders { return p.Secrets }, func(*SecretReaders, string) {})
	all.SetWarnings(mergeLists(plans, (*Plan).CodedWarnings, func(w *status.Warning, name string) { w.Message = name + ": " + w.Message }))
	return &all
}

// mergeLists concatenates one list of each plan. An item that all plans have appears once. Any other
// item is labelled with the first environment of its plan.
func mergeLists[T Refusal | Unit | Deployment | Volume | SecretReaders | status.Warning](plans []*Plan, list func(*Plan) []T, label func(item *T, environment string)) []T {
	merged := []T{}
	for i, p := range plans {
		for _, item := range list(p) {
			lacksItem := func(other *Plan) bool {
				return !slices.ContainsFunc(list(other), func(o T) bool { return reflect.DeepEqual(o, item) })
			}
			if slices.ContainsFunc(plans, lacksItem) {
				label(&item, p.Environments[0])
			} else if i > 0 {
				continue
			}
			merged = append(merged, item)
		}
	}
	return merged
}
