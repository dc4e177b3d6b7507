package cluster

import (
	"maps"
	"slices"
	"time"
)

// TrafficBeat is the part of a heartbeat that describes where the node's DNS server and ingress
// send traffic.
type TrafficBeat struct {
	// Index is the raft index of the state that the node's DNS and routes reflect. The node sends
	// no new traffic to replicas that were taken out of service at or before this index.
	Index uint64 `json:"index"`
	// Named and Busy list replicas that were taken out of service but may still receive traffic.
	// Named lists replicas whose address a client may have cached from this node's DNS. Busy lists
	// replicas with requests in flight through this node's ingress. Both are sorted.
	Named []string `json:"named,omitempty"`
	Busy  []string `json:"busy,omitempty"`
}

// uses reports whether traffic through the node may still reach the replica. Cached DNS answers
// count only if named is set.
func (b *TrafficBeat) uses(replica string, named bool) bool {
	return slices.Contains(b.Busy, replica) || named && slices.Contains(b.Named, replica)
}

// Settles reports whether b shows progress since before that the leader may be waiting for. That is
// the case if the node has caught up with release, the latest index at which a replica was taken
// out of service, or if a replica that was in use no longer is.
func (b *TrafficBeat) Settles(before *TrafficBeat, release uint64) bool {
	unused := func(id string) bool { return !b.uses(id, true) }
	return before.Index < release && release <= b.Index || slices.ContainsFunc(before.Named, unused) || slices.ContainsFunc(before.Busy, unused)
}

// ReleaseRequest asks whether traffic has stopped reaching a replica that is about to be stopped.
type ReleaseRequest struct {
	// Index is the raft index at which the replica was taken out of service (Replica.LeftAt).
	Index uint64
	// Replica, if set, must also have no requests in flight. If Named is set too, no client may
	// still have its address cached from DNS. If Replica is "", nodes only need to reach Index.
	Replica string
	Named   bool
}

// ReleasePatience is how long the leader waits for a node to reach a requested index.
const ReleasePatience = 5 * time.Second

// Drains tracks, for one raft term, which nodes still send traffic to replicas that are about to be
// stopped. It only answers queries: it writes nothing to the log and reads no clock. The zero value
// is ready to use.
//
// If a node does not reach a requested index within ReleasePatience, it is ignored until it has
// caught up with every index requested in the meantime. A hung node therefore delays one stop, not
// every step of a rollout.
type Drains struct {
	beats map[string]*TrafficBeat // a nil value means that the node's version does not report traffic
	// missed maps each ignored node to the index that it must reach to be waited for again.
	missed map[string]uint64
	asked  map[uint64]time.Time // when each index was first requested
}

// Beat records the traffic report in a node's heartbeat. beat is nil if the node's version does not
// send one. Beat reports whether the answer to a request may have changed.
func (r *Drains) Beat(node string, beat *TrafficBeat) bool {
	old, known := r.beats[node]
	if r.beats == nil {
		r.beats = map[string]*TrafficBeat{}
	}
	r.beats[node] = beat
	switch {
	case !known, old == nil, beat == nil:
		return !known || old != beat
	}
	return beat.Index != old.Index || !slices.Equal(beat.Named, old.Named) || !slices.Equal(beat.Busy, old.Busy)
}

// Release is the current answer to a ReleaseRequest.
type Release struct {
	// Waits lists the nodes that may still send traffic to the replica. If it is empty, the replica
	// can be stopped.
	Waits []string
	// Until is when the wait for lagging nodes times out. It is zero if no node in Waits is
	// lagging.
	Until time.Time
	// Missed lists the nodes that timed out in this call.
	Missed []string
}

// Ask answers a request. Members that are Down are assumed to send no traffic.
func (r *Drains) Ask(q ReleaseRequest, members []Node, now time.Time) Release {
	since := r.since(q.Index, now)
	var answer Release
	for i := range members {
		m := &members[i]
		beat, heard := r.beats[m.Name]
		if m.State == NodeDown || heard && beat == nil {
			continue
		}
		follows := heard && beat.Index >= q.Index
		if catchUpIndex := r.missed[m.Name]; catchUpIndex != 0 {
			if !heard || beat.Index < catchUpIndex {
				r.missed[m.Name] = max(catchUpIndex, q.Index)
				continue
			}
			delete(r.missed, m.Name)
		}
		switch until := since.Add(ReleasePatience); {
		case follows && (q.Replica == "" || !beat.uses(q.Replica, q.Named)):
		case follows:
			answer.Waits = append(answer.Waits, m.Name)
		case now.Before(until):
			answer.Waits, answer.Until = append(answer.Waits, m.Name), until
		default:
			if r.missed == nil {
				r.missed = map[string]uint64{}
			}
			r.missed[m.Name] = q.Index
			answer.Missed = append(answer.Missed, m.Name)
		}
	}
	return answer
}

// since returns when an index was first requested. It prunes requests that are more than an hour
// old.
func (r *Drains) since(index uint64, now time.Time) time.Time {
	if at, ok := r.asked[index]; ok {
		return at
	}
	maps.DeleteFunc(r.asked, func(_ uint64, at time.Time) bool { return now.Sub(at) > time.Hour })
	if r.asked == nil {
		r.asked = map[uint64]time.Time{}
	}
	r.asked[index] = now
	return now
}

// LeftAt returns the raft index at which the replica was removed from DNS and routes, or 0 if it
// may still be in them.
func (r *Replica) LeftAt() uint64 {
	switch {
	case r.Phase.Final():
		return r.ModifyIndex // a final replica is never modified again
	case r.Stop:
		return r.StopIndex
	}
	return 0
}

// LastRelease returns the highest LeftAt among the replicas whose containers may still be running:
// those that are marked to stop, and those that ended with Drift set.
func (s *Snapshot) LastRelease() uint64 {
	var newest uint64
	replicas().walk(s.tx, func(r *Replica) bool {
		newest = max(newest, r.LeftAt())
		return true
	}, leavingIndex, leavingKey)
	return newest
}

// leavingIndex holds the replicas that LastRelease considers, all under leavingKey.
const (
	leavingIndex = "leaving"
	leavingKey   = "-"
)

func leaving(r *Replica) string {
	if r.Phase.Final() && r.Drift || r.Stop && !r.Phase.Final() {
		return leavingKey
	}
	return ""
}
