package cluster

import (
	"maps"
	"slices"
)

// ImageBeat reports a node's progress in prefetching the images for its next replicas. The
// scheduler does not stop a replica while the image of its replacement is missing.
type ImageBeat struct {
	// Claim is the number of the newest claim whose images the node has checked.
	Claim uint64 `json:"claim"`
	// Accepted is the raft index of the newest claim that the node accepted, or AcceptedNone. It is
	// 0 for versions that do not report it.
	Accepted uint64 `json:"accepted,omitempty"`
	// Missing maps each image that is not pulled yet to its pull error, or to "" if the pull is
	// simply in progress.
	Missing map[string]string `json:"missing,omitempty"`
	// Unknown lists the missing images that do not exist according to their registry, sorted.
	Unknown []string `json:"unknown,omitempty"`
	// Here lists the images that are ready for replicas that are moving to this node, sorted.
	Here []string `json:"here,omitempty"`
}

// AcceptedNone is the value of ImageBeat.Accepted if no claim was accepted. No claim can have this
// index, because the first raft entry is the member configuration.
const AcceptedNone = 1

// Same reports whether b and other are equal. Either may be nil.
func (b *ImageBeat) Same(other *ImageBeat) bool {
	if b == nil || other == nil {
		return b == other
	}
	return b.Claim == other.Claim && b.Accepted == other.Accepted && maps.Equal(b.Missing, other.Missing) && slices.Equal(b.Unknown, other.Unknown) && slices.Equal(b.Here, other.Here)
}
