package scheduler

import (
	"cmp"
	"slices"

	"github.com/jaco-sh/jaco/desired"
)

// colocatedSpecs returns the services of the deployment that have no replicas yet and must run on
// the node that is chosen for s. Each of them shares a new volume or a network namespace with the
// given spec of s, directly or through another such service.
//
// The second result is a node to which one of those services is already tied, or "". Without it,
// two services could be placed apart before a third service that needs both of them.
func (vp *volumePlacer) colocatedSpecs(s *service, spec *desired.Service) (tenants []*desired.Service, node string) {
	if len(s.usesOf(spec)) == 0 && len(vp.services.networkUsers(s)) == 0 {
		return nil, ""
	}
	group := []*service{s}
	for i := 0; i < len(group); i++ {
		member := group[i]
		if i > 0 {
			spec = member.spec
			tenants, node = append(tenants, spec), cmp.Or(node, vp.tiedNode(member))
		}
		for j := range s.accepted.Desired.Services {
			other := vp.services.find(s.key.Deployment, s.accepted.Desired.Services[j].Name)
			if other.spec == nil || other.spec.Mode == desired.Global || len(other.replicas) > 0 || other.placed != "" || slices.Contains(group, other) {
				continue
			}
			if vp.services.shareNetwork(other, member) || vp.sharesNewVolume(member.usesOf(spec), other) {
				group = append(group, other)
			}
		}
	}
	slices.SortFunc(tenants, func(a, b *desired.Service) int { return cmp.Compare(a.Name, b.Name) })
	return tenants, node
}

// sharesNewVolume reports whether s mounts one of the given volumes that has no copy yet.
func (vp *volumePlacer) sharesNewVolume(uses []volumeUse, s *service) bool {
	return len(uses) > 0 && slices.ContainsFunc(s.usesOf(s.spec), func(o volumeUse) bool {
		return slices.ContainsFunc(uses, func(u volumeUse) bool {
			return u.DockerName == o.DockerName && len(vp.volumes.copies[u.DockerName]) == 0
		})
	})
}

// tiedNode returns the node that has the data of s or the owner of its network namespace. Without
// either, it returns the node that x-jaco-node names for a volume of s, the node of its host
// paths, or "".
func (vp *volumePlacer) tiedNode(s *service) string {
	if d := vp.volumes.dataOf(s); d != nil {
		return d.Node
	}
	named := cmp.Or(vp.namedNode(s.usesOf(s.spec)), vp.paths.home(s.paths, 0).node)
	if on := vp.services.networkOwner(s); on != nil {
		return cmp.Or(on.placed, on.runsOn(), named)
	}
	return named
}
