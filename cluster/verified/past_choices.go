package verified

import (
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

// With returns a copy of p with the choices of a replaced revision, which may be nil.
func (p PastChoices) With(d *desired.Deployment) PastChoices {
	for _, choice := range PathChoicesOf(d) {
		if !slices.Contains(p.Paths, choice) {
			p.Paths = append(slices.Clip(p.Paths), choice)
		}
	}
	for i := 0; d != nil && i < len(d.Volumes); i++ {
		if v := &d.Volumes[i]; v.Restore != nil {
			original := desired.BaseVolume(v.EngineName(d.Name))
			if p.Originals = slices.DeleteFunc(slices.Clone(p.Originals), func(name string) bool { return name == original }); !v.Restores() {
				p.Originals = append(p.Originals, original)
			}
		}
	}
	return p
}

// Settled returns a copy of p without the nodes of a path, for which an operator has named a node since the recovery.
func (p PastChoices) Settled(path string) PastChoices {
	p.Paths = slices.DeleteFunc(slices.Clone(p.Paths), func(c PathChoice) bool { return desired.PathsOverlap(c.Path, path) })
	return p
}
