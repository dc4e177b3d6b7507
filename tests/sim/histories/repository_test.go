package histories

import (
	"crypto/sha1" //nolint:gosec // only identifies contents, as in git
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/claimcheck"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// tree is the content of a commit: deployment folders and node settings.
type tree struct {
	folders map[string]folder
	removed map[string]bool // nodes that cluster.yaml removes
}

func (t tree) clone() tree {
	out := tree{folders: map[string]folder{}, removed: maps.Clone(t.removed)}
	for name, f := range t.folders {
		out.folders[name] = f.clone()
	}
	return out
}

// folder is a deployment's files.
type folder struct {
	services map[string]service
	volumes  map[string]desired.Volume // without Name
}

// service is a service in a compose file.
type service struct {
	image, version int
	replicas       int
	hosts          string   // the only node that it may run on; "" means any
	mounts         []string // names of the mounted volumes, starting with the service's own data
	reads          bool     // the mounts are read-only
}

func (f folder) clone() folder {
	out := folder{services: maps.Clone(f.services), volumes: maps.Clone(f.volumes)}
	for name, s := range out.services {
		s.mounts = slices.Clone(s.mounts)
		out.services[name] = s
	}
	return out
}

// compile converts a folder to a deployment, as package desired would.
func (f folder) compile(name string) *desired.Deployment {
	d := &desired.Deployment{Name: name}
	used := map[string]bool{}
	for _, s := range f.services {
		for _, volume := range s.mounts {
			used[volume] = true
		}
	}
	for _, volume := range slices.Sorted(maps.Keys(used)) {
		v := f.volumes[volume]
		v.Name = volume
		d.Volumes = append(d.Volumes, v)
	}
	for _, service := range slices.Sorted(maps.Keys(f.services)) {
		d.Services = append(d.Services, f.services[service].compile(d, service))
	}
	return d
}

func (s service) compile(d *desired.Deployment, name string) desired.Service {
	out := desired.Service{
		Name: name, Mode: desired.Replicated, Replicas: s.replicas, Placement: desired.Placement{Strategy: desired.Spread},
		Container: desired.Container{
			Image: fmt.Sprintf("image:%d", s.image), Environment: map[string]string{"VERSION": fmt.Sprint(s.version)},
			Isolation: desired.Isolation{Network: desired.NoNetwork},
		},
		Update:  desired.Update{Order: desired.StartFirst, Parallelism: 1, Monitor: 5e9, FailureAction: desired.Rollback},
		Restart: desired.Restart{Condition: desired.RestartAny},
		Drain:   new(0 * takesStop),
	}
	if s.hosts != "" {
		out.Placement = desired.Placement{Strategy: desired.Hosts, Hosts: []string{s.hosts}}
	}
	hash := fmt.Sprintf("%d-%d-%t", s.image, s.version, s.reads)
	for i, volume := range s.mounts {
		out.Container.Mounts = append(out.Container.Mounts, desired.Mount{
			Kind: desired.VolumeMount, Volume: volume, Target: fmt.Sprintf("/data%d", i), ReadOnly: s.reads,
		})
		hash += "-" + d.EngineVolume(volume)
	}
	out.SpecHash = hash
	return out
}

// hash is equal for folders of equal content.
func (f folder) hash() signing.Hash {
	return sha1.Sum([]byte(fmt.Sprint(f.services, f.volumes))) //nolint:gosec // only identifies contents
}

// judgement stands in for cluster/verifier's record and views, which are the same on every honest
// node. Each new cluster starts with an empty judgement.
type judgement struct {
	units   map[string]signing.Unit
	active  map[string]*verified.Accepted
	prune   []verified.PrunedVolume
	left    []verified.LeftVolume
	giveUps []verified.GiveUp
	views   []*verified.View // by claim number; index 0 is the empty view before the first claim
}

func newJudgement() *judgement {
	return &judgement{active: map[string]*verified.Accepted{}, views: []*verified.View{{Deployments: map[string]*verified.Accepted{}}}}
}

// accept computes the view after a claim, as cluster/verifier does.
func (j *judgement) accept(claim cluster.Claim, t tree, giveUps []verified.GiveUp) *verified.View {
	units, next := map[string]signing.Unit{}, map[string]*desired.Deployment{}
	runs, gone := map[string]*desired.Deployment{}, map[string]*desired.Deployment{}
	for name, f := range t.folders {
		units[name] = signing.Unit{Tree: f.hash(), Revision: claim.Commit}
		if a := j.active[name]; a == nil || j.units[name].Tree != units[name].Tree || a.Invalid != nil {
			next[name] = f.compile(name)
		}
	}
	for name, a := range j.active {
		if _, stays := units[name]; stays {
			runs[name] = a.Desired
		} else {
			gone[name] = a.Desired
		}
	}
	refused := desired.Conflicts(runs, next, desired.Terms{Gone: gone})
	before, active := j.active, map[string]*verified.Accepted{}
	for name := range units {
		active[name] = renewed(before[name], next[name], refused[name], claim, name)
	}
	desiredOf := func(of map[string]*verified.Accepted) func(string) *desired.Deployment {
		return func(name string) *desired.Deployment {
			if of[name] == nil {
				return nil
			}
			return of[name].Desired
		}
	}
	renaming := claimcheck.Renaming{Before: j.units, After: units, Commit: claim.Commit, Old: desiredOf(before), New: desiredOf(active)}
	j.prune = j.prunable(renaming, before, active)
	j.left = renaming.Left(j.left)
	for _, g := range giveUps {
		g.Commit, g.ClaimIndex = claim.Commit, claim.Index
		j.giveUps = append(slices.DeleteFunc(slices.Clone(j.giveUps), func(o verified.GiveUp) bool { return o.Node == g.Node && o.Volume == g.Volume }), g)
	}
	j.units, j.active = units, active
	view := &verified.View{
		Claim: claim.Number, ClaimIndex: claim.Index, Commit: claim.Commit, Deployments: active,
		Rules: signing.RulesNewest,
		Prune: j.prune, GiveUps: j.giveUps, Cluster: desired.Cluster{Nodes: map[string]desired.NodeSettings{}},
	}
	for name := range t.removed {
		view.Cluster.Nodes[name] = desired.NodeSettings{Availability: desired.NodeRemoved}
	}
	for _, l := range j.left {
		if a := active[l.Deployment]; a != nil && a.Desired != nil {
			view.LeftVolumes = append(view.LeftVolumes, l)
		}
	}
	handedOn(view)
	j.views = append(j.views, view)
	return view
}

// renewed returns a deployment's accepted state after a claim. next is nil if the claim does not
// change the deployment.
func renewed(old *verified.Accepted, next *desired.Deployment, refused desired.Problems, claim cluster.Claim, name string) *verified.Accepted {
	a := verified.Accepted{Name: name}
	if old != nil {
		a = *old
	}
	switch {
	case next == nil:
	case refused != nil:
		a.Invalid = &verified.Invalid{Revision: claim.Commit, Reason: refused.Error()}
	default:
		previous := a
		previous.Previous, previous.Invalid = nil, nil
		a = verified.Accepted{Name: name, Revision: claim.Commit, Claim: claim.Number, ClaimIndex: claim.Index, Desired: next}
		a.Rules = signing.RulesNewest
		if previous.Desired != nil {
			a.Previous = &previous
		}
	}
	if a.Previous != nil { // copy it, because handedOn modifies it
		previous := *a.Previous
		previous.NoReturn, a.Previous = "", &previous
	}
	return &a
}

// prunable returns the volumes that may be removed after a claim.
func (j *judgement) prunable(renaming claimcheck.Renaming, before, active map[string]*verified.Accepted) []verified.PrunedVolume {
	held := map[string]bool{}
	for _, a := range active {
		if a.Desired != nil {
			for _, v := range a.Desired.Volumes {
				held[a.Desired.EngineVolume(v.Name)] = true
			}
		}
	}
	out := slices.Clone(j.prune)
	for _, name := range slices.Sorted(maps.Keys(before)) {
		d := before[name].Desired
		if d == nil {
			continue
		}
		for _, v := range d.Volumes {
			engine := d.EngineVolume(v.Name)
			if !v.Prune || held[engine] || renaming.Keeps(j.left, name, v.Name) {
				continue
			}
			out = append(out, verified.PrunedVolume{Deployment: name, Volume: v.Name, DockerName: engine, Revision: renaming.Commit})
			if deployment, old, found := strings.Cut(v.From, "/"); found {
				out = append(out, verified.PrunedVolume{Deployment: deployment, Volume: old, DockerName: engine, Revision: renaming.Commit})
			}
		}
	}
	return slices.DeleteFunc(out, func(p verified.PrunedVolume) bool { return held[p.DockerName] })
}

// handedOn forbids rollbacks to a revision whose volume another deployment has taken over.
func handedOn(view *verified.View) {
	holders := map[string]string{}
	for name, a := range view.Deployments {
		if a.Desired == nil {
			continue
		}
		for _, v := range a.Desired.Volumes {
			if v.From != "" {
				holders[a.Desired.EngineVolume(v.Name)] = name
			}
		}
	}
	for name, a := range view.Deployments {
		if a.Previous == nil {
			continue
		}
		for _, v := range a.Previous.Desired.Volumes {
			if holder := holders[a.Previous.Desired.EngineVolume(v.Name)]; holder != "" && holder != name {
				a.Previous.NoReturn = "deployment " + holder + " has taken over its volume " + v.Name
			}
		}
	}
}
