package desired

import (
	"cmp"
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
	case v.External:
		b.failf(place, "JACO does not move external volumes; to let it manage this volume, remove `external` and any `x-jaco-home`, and keep or add `name: %s`",
			cmp.Or(v.Engine, v.Name))
	case v.Home != "":
		b.failf(place, "cannot be combined with x-jaco-home, which selects an existing copy instead of moving the data; remove one of the two")
	case v.Driver != "" || len(v.Options) > 0:
		b.failf(place, "only volumes on the node's own disk can be moved, but this volume has a driver or driver_opts; copy its content manually, or remove the line")
	}
}

// checkNode refuses to move a volume with x-jaco-node in two cases:
//   - Each replica has a separate copy of the volume.
//   - A service that uses the volume has other data that would stay on the old node.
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
			b.failf(place, "needs a single copy of the data, but each of the %d replicas of service %s has its own; "+
				singleCopyAdvice,
				s.Replicas, quoted(s.Name))
		}
		for _, m := range mounts {
			if m.Kind == BindMount && !m.ReadOnly {
				b.failf(place, "service %s writes to the host path %s, which would stay behind; "+
					"mount a volume with `x-jaco-from: %[2]s` instead, or mount the path read-only if its data need not move (sockets work on read-only mounts)",
					quoted(s.Name), m.Source)
			}
			other := d.Volume(m.Volume)
			if m.Volume == "" || m.Volume == v.Name || other == nil || other.Node == v.Node {
				continue
			}
			way := fmt.Sprintf("add x-jaco-node: %s to that volume too", v.Node)
			if other.External {
				way = "that volume is external, so remove x-jaco-node and copy both volumes manually"
			}
			b.failf(place, "service %s also uses the volume %s, which would stay behind; %s", quoted(s.Name), quoted(m.Volume), way)
		}
	}
}

// singleCopyAdvice is the remedy for a setting that needs a volume with one copy.
const singleCopyAdvice = "for a clustered service, see docs/data/databases.md#run-a-clustered-service; " +
	"otherwise run one replica, or set x-jaco-shared: true if the replicas share the volume"
