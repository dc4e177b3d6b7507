package dryrun

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// RequirementChecker asks a node whether it meets the requirements. It returns one result for each requirement.
type RequirementChecker func(ctx context.Context, node string, requirements []verified.Requirement) ([]verified.Presence, error)

// nodeRequirement is a requirement on a certain node.
type nodeRequirement struct {
	node string
	verified.Requirement
}

// notChecked returns the start of a warning about an unknown result.
func (r nodeRequirement) notChecked(view *verified.View) string {
	return view.DisplayName(r.Deployment) + "/" + r.Service + ": not checked whether node " + r.node + " has " + r.Subject()
}

// checkAll asks all the nodes concurrently. The results of a node that does not answer are unknown.
func (check RequirementChecker) checkAll(ctx context.Context, all []nodeRequirement) map[nodeRequirement]verified.Presence {
	if check == nil {
		return nil
	}
	byNode := map[string][]verified.Requirement{}
	for _, r := range all {
		byNode[r.node] = append(byNode[r.node], r.Requirement)
	}
	found := map[nodeRequirement]verified.Presence{}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for node, requirements := range byNode {
		asking.Go(func() {
			results, err := check(ctx, node, requirements)
			mu.Lock()
			defer mu.Unlock()
			for i := 0; err == nil && i < min(len(results), len(requirements)); i++ {
				found[nodeRequirement{node, requirements[i]}] = results[i]
			}
		})
	}
	asking.Wait()
	return found
}

// moveRequirement is a requirement of a service that moves with a volume.
type moveRequirement struct {
	nodeRequirement
	volume string // the name on the engine
	pulled bool   // the requirement is an image that the node will try to pull
}

// moveRequirements lists the requirements of the moves that a view requests and that have not finished.
func moveRequirements(view *verified.View, volumes []cluster.Volume) (all []moveRequirement) {
	targets := map[string]string{}
	for name, a := range view.Deployments {
		for i := 0; a.Desired != nil && i < len(a.Desired.Volumes); i++ {
			if v := &a.Desired.Volumes[i]; v.Node != "" {
				targets[v.EngineName(name)] = v.Node
			}
		}
	}
	for _, volume := range slices.Sorted(maps.Keys(targets)) {
		node := targets[volume]
		if live := cluster.LiveCopy(volumes, volume); live == nil || live.Node == node {
			continue
		}
		for _, m := range view.MovingServices(volume, node) {
			image := verified.Requirement{ServiceKey: m.Key(), Kind: verified.RequiresImage, Name: m.Spec.Container.Image}
			for _, r := range append(view.Requirements(m), image) {
				pulled := r == image && m.Spec.Container.PullPolicy != desired.PullNever
				all = append(all, moveRequirement{nodeRequirement{node, r}, volume, pulled})
			}
		}
	}
	return all
}

// checkMoves checks the destinations of the volume moves that a view requests. It returns the problem that each
// destination will report, by the VolumeKey of the new copy, and warnings about the requirements that may be unmet.
func checkMoves(ctx context.Context, check RequirementChecker, view *verified.View, volumes []cluster.Volume) (problems map[string]string, warnings []string) {
	if check == nil {
		return nil, nil
	}
	all := moveRequirements(view, volumes)
	asked := make([]nodeRequirement, len(all))
	for i, r := range all {
		asked[i] = r.nodeRequirement
	}
	results, problems := check.checkAll(ctx, asked), map[string]string{}
	for _, r := range all {
		service, key := view.DisplayName(r.Deployment)+"/"+r.Service, cluster.VolumeKey(r.node, r.volume)
		switch presence := results[r.nodeRequirement]; {
		case presence == verified.Present:
		case presence != verified.Absent:
			warnings = append(warnings, r.notChecked(view)+"; if it is missing, the move waits")
		case r.pulled:
			warnings = append(warnings, service+": node "+r.node+" does not have "+r.Subject()+" yet, so the move waits until the node has pulled it")
		default:
			problems[key] = strings.TrimPrefix(problems[key]+"; "+r.Problem(r.node), "; ")
		}
	}
	slices.Sort(warnings)
	return problems, slices.Compact(warnings)
}

// checkNewNodes returns a warning for each requirement that a node lacks, if a replica would move there without a
// volume. The parameter volumes holds the volume records before the change.
func checkNewNodes(ctx context.Context, check RequirementChecker, view *verified.View, replicas []Replica, volumes []cluster.Volume) (warnings []string) {
	if check == nil {
		return nil
	}
	known := map[nodeRequirement]bool{}
	for _, r := range moveRequirements(view, volumes) {
		known[r.nodeRequirement] = true // checkMoves reports them
	}
	var asked []nodeRequirement
	for _, r := range replicas {
		a := view.Deployments[r.Deployment]
		if r.From == "" || r.To == "" || r.From == r.To || a == nil || a.Desired == nil || a.Desired.Service(r.Service) == nil {
			continue
		}
		for _, needed := range view.Requirements(verified.MovingService{Accepted: a, Spec: a.Desired.Service(r.Service)}) {
			if onNode := (nodeRequirement{r.To, needed}); !known[onNode] {
				asked, known[onNode] = append(asked, onNode), true
			}
		}
	}
	results := check.checkAll(ctx, asked)
	for _, r := range asked {
		switch results[r] {
		case verified.Present:
		case verified.Absent:
			warnings = append(warnings, view.DisplayName(r.Deployment)+": "+r.Problem(r.node))
		default:
			warnings = append(warnings, r.notChecked(view))
		}
	}
	return warnings
}

// checkDestinations asks the real nodes whether they can take the services that a view moves to them, and makes the
// simulated nodes report the same. It returns warnings.
func (w *simulation) checkDestinations(ctx context.Context, check RequirementChecker, view *verified.View) (warnings []string) {
	view = view.InForce(w.state.DeploymentStatuses())
	warnings = w.checkNewPaths(ctx, check, view)
	problems, unsure := checkMoves(ctx, check, view, w.state.Volumes())
	w.problems = problems
	return append(warnings, unsure...)
}

// checkNewPaths records the content of the host paths to which a view switches services. If a node does not answer, it
// assumes that the data is there, and returns a warning.
func (w *simulation) checkNewPaths(ctx context.Context, check RequirementChecker, view *verified.View) (warnings []string) {
	var asked []nodeRequirement
	in := w.input(view)
	for _, s := range in.DataGate().PathSwitches() {
		if r := (nodeRequirement{s.Node, verified.Requirement{ServiceKey: s.ServiceKey, Kind: verified.RequiresContent, Name: s.Path}}); s.Node != "" && !slices.Contains(asked, r) {
			asked = append(asked, r)
		}
	}
	results := check.checkAll(ctx, asked)
	for _, r := range asked {
		record := cluster.HostPath{Node: r.node, Path: r.Name}
		if i := slices.IndexFunc(w.state.HostPaths(), func(h cluster.HostPath) bool { return h.Key() == record.Key() }); i >= 0 {
			record = w.state.HostPaths()[i]
		}
		record.Content, record.Claim, record.Era, record.ModifyIndex = cluster.PathFilled, view.Claim, w.fixed.Era.Since, w.state.Index()+1
		switch results[r] {
		case verified.Present:
			w.filled[record.Key()] = true
		case verified.Absent:
			record.Content = cluster.PathEmpty
		default:
			warnings = append(warnings, r.notChecked(view)+"; if the path is empty, the revision is held")
		}
		w.store(cluster.Records{HostPaths: []cluster.HostPath{record}})
	}
	return warnings
}
