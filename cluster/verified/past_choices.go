package verified

import (
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// PastChoices lists the copies of data that replaced revisions have selected. A recovered cluster keeps this list,
// because its state may be older than those revisions, and the newest revision may no longer show the choice.
type PastChoices struct {
	// Paths lists the nodes that services have named while they wrote to a host path.
	Paths []PathChoice `json:"paths,omitempty"`
	// Originals lists the Docker volumes to which `x-jaco-restore: none` has returned after their last restore.
	Originals []string `json:"originals,omitempty"`
	// Kept lists the Docker volumes that must not be pruned, because a superseded revision had no x-jaco-prune.
	Kept []string `json:"kept,omitempty"`
	// Floors maps a deployment with data to the claim that caught up with its history. Revisions from earlier claims must
	// not run again, because the state does not show what the later revisions did with the data.
	Floors map[string]uint64 `json:"floors,omitempty"`
}

// PathChoice is a host path on a node that a service has named.
type PathChoice struct {
	Path string `json:"path"`
	Node string `json:"node"`
}

// PathChoicesOf returns the choices of a revision, which may be nil.
func PathChoicesOf(d *desired.Deployment) (choices []PathChoice) {
	for i := 0; d != nil && i < len(d.Services); i++ {
		for _, path := range d.HostPaths(&d.Services[i], &desired.Cluster{}) {
			if node := cluster.NamedNode(&d.Services[i]); node != "" && !path.ReadOnly {
				choices = append(choices, PathChoice{path.Path, node})
			}
		}
	}
	return choices
}

// WithPaths returns a copy of p with the nodes that a revision names. The revision may be nil.
func (p PastChoices) WithPaths(d *desired.Deployment) PastChoices {
	for _, choice := range PathChoicesOf(d) {
		if !slices.Contains(p.Paths, choice) {
			p.Paths = append(slices.Clip(p.Paths), choice)
		}
	}
	return p
}

// WithVolumes returns a copy of p with the volume settings of the next revision, which may be nil. The parameter
// superseded is false if the cluster accepts that revision, and so has its settings anyway.
func (p PastChoices) WithVolumes(d *desired.Deployment, superseded bool) PastChoices {
	set := func(names []string, name string, present bool) []string {
		if names = slices.DeleteFunc(slices.Clone(names), func(other string) bool { return other == name }); present {
			return append(names, name)
		}
		return names
	}
	for i := 0; d != nil && i < len(d.Volumes); i++ {
		v, engine := &d.Volumes[i], d.Volumes[i].EngineName(d.Name)
		if v.Restore != nil {
			p.Originals = set(p.Originals, desired.BaseVolume(engine), superseded && !v.Restores())
		}
		p.Kept = set(p.Kept, engine, superseded && !v.Prune)
	}
	return p
}

// WithFloor returns a copy of p in which a deployment cannot be rolled back to the revisions before a claim. It returns
// p if the replaced revision is nil, or has no data.
func (p PastChoices) WithFloor(replaced *desired.Deployment, claim uint64) PastChoices {
	if replaced == nil || !slices.ContainsFunc(replaced.Services, func(s desired.Service) bool { return len(dataMounts(&s)) > 0 }) {
		return p
	}
	floors := map[string]uint64{}
	maps.Copy(floors, p.Floors)
	floors[replaced.Name], p.Floors = claim, floors
	return p
}

// Settled returns a copy of p without the nodes of a path, for which an operator has named a node since the recovery.
func (p PastChoices) Settled(path string) PastChoices {
	p.Paths = slices.DeleteFunc(slices.Clone(p.Paths), func(c PathChoice) bool { return desired.PathsOverlap(c.Path, path) })
	return p
}
