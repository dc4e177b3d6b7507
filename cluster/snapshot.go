package cluster

import (
	"fmt"
	"iter"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/signing"
)

// Snapshot is the state at one raft index. It is immutable and safe for concurrent use. Its methods
// return shallow copies, so callers must not modify the slices in them. Lists are sorted by key
// unless documented otherwise.
type Snapshot struct {
	tables  *tables // read-only
	objects ObjectStore
	history *segmentAccess
	state   *State              // may have advanced since
	fetch   func(Segment) error // set by Fetching
}

// Index returns the raft index of the last applied entry, or 0 if there is none.
func (s *Snapshot) Index() uint64 { return readPosition(s.tables).Index }

// Time returns the applied time of the last entry. That is the proposer's timestamp, raised if
// necessary so that it never goes backwards.
func (s *Snapshot) Time() time.Time { return readPosition(s.tables).Time }

// AuditHead returns the number and hash of the newest audit entry.
func (s *Snapshot) AuditHead() AuditHead { return readPosition(s.tables).Audit }

// Meta returns the cluster's metadata, or nil before InitCluster. If no pool is stored, Pool is set
// to the default.
func (s *Snapshot) Meta() *Meta {
	m, ok := find(s, metas(), single)
	if !ok {
		return nil
	}
	m.Pool = m.pool()
	return &m
}

// Sync returns the stored sync state of the repository. Its State is "" until the first SetSync.
func (s *Snapshot) Sync() Sync {
	v, _ := find(s, syncs(), single)
	return v
}

// Node returns a node by name.
func (s *Snapshot) Node(name string) (Node, bool) { return find(s, nodes(), name) }

// Nodes lists all nodes.
func (s *Snapshot) Nodes() []Node { return nodes().list(s.tables, allRecords()) }

// MeshNode returns a node's mesh record, or false if the node's edge has not reported yet. The
// caller must not modify the record's blocks.
func (s *Snapshot) MeshNode(node string) (MeshNode, bool) { return find(s, meshNodes(), node) }

// MeshNodes lists the nodes of the mesh, by name.
func (s *Snapshot) MeshNodes() []MeshNode { return meshNodes().list(s.tables, allRecords()) }

// Slices lists all slices, by node, network and serial.
func (s *Snapshot) Slices() []Slice { return meshSlices().list(s.tables, allRecords()) }

// SlicesOnNode lists the slices of a node.
func (s *Snapshot) SlicesOnNode(node string) []Slice { return slicesOnNode(s.tables, node) }

// SlicesOf lists the slices that a network has on all nodes.
func (s *Snapshot) SlicesOf(network string) []Slice {
	return meshSlices().list(s.tables, indexed("network", network))
}

// Replica returns a replica by id.
func (s *Snapshot) Replica(id string) (Replica, bool) { return find(s, replicas(), id) }

// Replicas lists all replicas.
func (s *Snapshot) Replicas() []Replica { return replicas().list(s.tables, allRecords()) }

// ReplicasOnNode lists the replicas of a node.
func (s *Snapshot) ReplicasOnNode(node string) []Replica {
	return replicas().list(s.tables, indexed("node", node))
}

// Assignments is like ReplicasOnNode, but does not copy the records. The caller must not modify them.
// A record that has not changed has the same address in a later snapshot.
func (s *Snapshot) Assignments(node string) []*Replica {
	which := indexed("node", node)
	out := make([]*Replica, 0, replicas().set(s.tables, which).entries.Len())
	replicas().walk(s.tables, func(r *Replica) bool {
		out = append(out, r)
		return true
	}, which)
	return out
}

// ReplicasOf lists the replicas of a deployment.
func (s *Snapshot) ReplicasOf(deployment string) []Replica {
	return replicas().list(s.tables, indexed("deployment", deployment))
}

// ReplicaByContainer returns the replica whose container id starts with id. The error wraps
// ErrNotFound if no replica matches, and ErrAmbiguous if several do. It reads all replicas, because
// an index for this rare lookup would cost memory on every node.
func (s *Snapshot) ReplicaByContainer(id string) (Replica, error) {
	var found []Replica
	replicas().walk(s.tables, func(r *Replica) bool {
		if id != "" && strings.HasPrefix(r.ContainerID, id) {
			found = append(found, *r)
		}
		return len(found) < 2
	}, allRecords())
	switch len(found) {
	case 0:
		return Replica{}, fmt.Errorf("container %q: %w", id, ErrNotFound)
	case 1:
		return found[0], nil
	}
	return Replica{}, fmt.Errorf("container %q matches both %s and %s: %w", id, found[0].ContainerID, found[1].ContainerID, ErrAmbiguous)
}

// Service returns the record of a service.
func (s *Snapshot) Service(deployment, name string) (Service, bool) {
	return find(s, services(), serviceKey(deployment, name))
}

// Services lists all service records.
func (s *Snapshot) Services() []Service { return services().list(s.tables, allRecords()) }

// ServicesOf lists the service records of a deployment.
func (s *Snapshot) ServicesOf(deployment string) []Service {
	return services().list(s.tables, keyPrefix(serviceKey(deployment, "")))
}

// DeploymentStatus returns the record of a deployment.
func (s *Snapshot) DeploymentStatus(name string) (DeploymentStatus, bool) {
	return find(s, deployments(), name)
}

// DeploymentStatuses lists all deployment records.
func (s *Snapshot) DeploymentStatuses() []DeploymentStatus {
	return deployments().list(s.tables, allRecords())
}

// AllDeploymentStatuses is like DeploymentStatuses, but copies nothing. The caller must not modify the records.
func (s *Snapshot) AllDeploymentStatuses() iter.Seq[*DeploymentStatus] {
	return func(yield func(*DeploymentStatus) bool) { deployments().walk(s.tables, yield, allRecords()) }
}

// LastClaim returns the newest claim, or false if there is none.
func (s *Snapshot) LastClaim() (Claim, bool) {
	if c := lastClaim(s.tables); c != nil {
		return *c, true
	}
	return Claim{}, false
}

// Claim returns the claim with the given number, unless it is retired. See Evidence.
func (s *Snapshot) Claim(number uint64) (Claim, bool) { return find(s, claims(), numberKey(number)) }

// ClaimsAfter lists the claims that follow the claim with the given number, in order. It omits
// retired claims; see Evidence.
func (s *Snapshot) ClaimsAfter(number uint64) []Claim {
	var out []Claim
	for number = max(number, s.RetiredClaim()); ; {
		number++
		c, ok := s.Claim(number)
		if !ok {
			return out
		}
		out = append(out, c)
	}
}

// Refusals lists the recent refusals, oldest first. Older refusals are only in the audit log.
func (s *Snapshot) Refusals() []Refusal { return refusals().list(s.tables, allRecords()) }

// LastRefusal returns the newest refusal, or false if there is none.
func (s *Snapshot) LastRefusal() (Refusal, bool) {
	if r := lastRefusal(s.tables); r != nil {
		return *r, true
	}
	return Refusal{}, false
}

// Sealed returns a sealed item by name.
func (s *Snapshot) Sealed(name string) (SealedItem, bool) { return find(s, sealedItems(), name) }

// SealedItems lists all sealed items.
func (s *Snapshot) SealedItems() []SealedItem { return sealedItems().list(s.tables, allRecords()) }

// Token returns a token by id. An expired token may already have been deleted.
func (s *Snapshot) Token(id string) (Token, bool) { return find(s, tokens(), id) }

// Tokens lists all tokens.
func (s *Snapshot) Tokens() []Token { return tokens().list(s.tables, allRecords()) }

// HasObject reports whether a git object is part of the state, which a retired object is not.
func (s *Snapshot) HasObject(id signing.Hash) bool {
	_, ok := find(s, knownObjects(), string(id[:]))
	return ok
}

func find[T any](s *Snapshot, t table[T], key string) (T, bool) {
	if v := t.get(s.tables, key); v != nil {
		return *v, true
	}
	var none T
	return none, false
}

// CurrentObjects returns the git objects that have not been retired. Unlike Evidence, it never reads a segment.
func (s *Snapshot) CurrentObjects() signing.Source { return s.objects }
