package desired

import (
	"fmt"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"
)

// volumeNode reads x-jaco-node, which moves the volume's data to a node.
func (b *builder) volumeNode(v *Volume, config types.VolumeConfig) {
	if v.Node = b.volumeNodeName(v.Name, config, "x-jaco-node"); v.Node == "" {
		return
	}
	place := []string{"volumes", v.Name, "x-jaco-node"}
	switch {
	case v.Home != "":
		b.failf(place, "moves the data, and x-jaco-home says that it is there already; take one of the two away")
	case v.External:
		b.failf(place, "an external volume is not JACO's to move: stop who uses it, copy it by hand, and name the node with x-jaco-home")
	case v.Driver != "" || len(v.Options) > 0:
		b.failf(place, "only files that the engine itself keeps can be moved, and this volume has a driver or options of its own; copy what is in it by hand, or remove the line")
	}
}

// checkNode refuses to move a volume of which each replica has its own data, or whose services have
// other data that would stay behind.
func (b *builder) checkNode(d *Deployment, v *Volume) {
	if v.Node == "" {
		return
	}
	place := []string{"volumes", v.Name, "x-jaco-node"}
	for _, s := range d.Services {
		mounts := s.Container.Mounts
		if !slices.ContainsFunc(mounts, func(m Mount) bool { return m.Volume == v.Name }) {
			continue
		}
		switch {
		case s.Mode == Global:
			b.failf(place, "names one node, and service %s has a replica on every node; remove the line", quoted(s.Name))
		case s.Replicas > 1 && !v.Shared:
			b.failf(place, "is about one set of data, and each of the %d replicas of service %s has its own; run one replica, or say x-jaco-shared: true where they share it",
				s.Replicas, quoted(s.Name))
		}
		for _, m := range mounts {
			if m.Kind == BindMount && !m.ReadOnly {
				b.failf(place, "service %s writes to the path %s of its node, which would stay behind; use a volume there, or mount it read-only where nothing of it has to go along (a socket works so too)",
					quoted(s.Name), m.Source)
			}
			i := slices.IndexFunc(d.Volumes, func(o Volume) bool { return o.Name == m.Volume })
			if m.Volume == "" || m.Volume == v.Name || i < 0 || d.Volumes[i].Node == v.Node {
				continue
			}
			way := fmt.Sprintf("write x-jaco-node: %s there too", v.Node)
			if d.Volumes[i].External {
				way = "it is external: take the line away, and copy both by hand"
			}
			b.failf(place, "service %s has the volume %s too, which would stay behind; %s", quoted(s.Name), quoted(m.Volume), way)
		}
	}
}
