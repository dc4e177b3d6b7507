package mesh

import (
	"net/netip"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// When a network's last container leaves a node, the network loses its subnet there. Clients on
// other nodes may have cached an address in that subnet. The mesh remembers such subnets, so that
// the firewall rejects the clients' packets instead of dropping them.

// maxReleased is the number of released subnets that a node remembers.
const maxReleased = 256

// appendReleased returns released with the subnets that a network has in before but not in after.
// Only networks that remain on this node count. The oldest entries are dropped first, and released
// is not modified.
func appendReleased(released []netip.Prefix, before, after *edgestate.State) []netip.Prefix {
	if before == nil {
		return released
	}
	members := make(map[string][]netip.Prefix, len(after.Networks))
	for i := range after.Networks {
		members[after.Networks[i].Name] = after.Networks[i].Members
	}
	for i := range before.Networks {
		old := &before.Networks[i]
		now, remains := members[old.Name]
		if !remains || slices.Equal(old.Members, now) {
			continue
		}
		for _, subnet := range old.Members {
			if !slices.Contains(now, subnet) {
				released = slices.DeleteFunc(slices.Clone(released), func(p netip.Prefix) bool { return p == subnet })
				released = append(released, subnet)
			}
		}
	}
	return released[max(len(released)-maxReleased, 0):]
}

// validReleased returns the sorted entries of released that can be a network's subnet in pool. The
// others come from a previous cluster.
func validReleased(released []netip.Prefix, pool netip.Prefix) []netip.Prefix {
	return slices.DeleteFunc(sortedPrefixes(released), func(p netip.Prefix) bool {
		return !pool.Contains(p.Addr()) || p.Bits() < cluster.BlockBits || p.Bits() > cluster.MinSliceBits
	})
}

// recordReleased remembers the subnets that were released between two consistent states.
func (j *journal) recordReleased(before, after *edgestate.State) {
	j.mu.Lock()
	defer j.mu.Unlock()
	released := appendReleased(j.released, before, after)
	if slices.Equal(released, j.released) {
		return
	}
	for _, state := range []*edgestate.State{before, after} {
		if _, err := check(state); err != nil {
			return
		}
	}
	j.released = released
	wait.Wake(j.wakeup)
}

// releasedSubnets returns the released subnets, oldest first. The caller must not modify the list.
func (j *journal) releasedSubnets() []netip.Prefix {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.released
}
