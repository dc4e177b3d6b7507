package cluster

import "strings"

// Records from before release 0.5 store the waits below with the code "other", and only their texts identify
// them. Never edit the texts; see legacy_text.go.

// WaitsForCutover is part of the text of a ReplicaCutover reason.
const WaitsForCutover = "waiting for the cutover"

// WaitsForSharedNetwork is part of the text of a ReplicaSharedNetwork reason.
const WaitsForSharedNetwork = "network_mode shares its network"

// DetailedCode is like Code, but also recognizes a ServiceDependency that is stored as ServiceOther.
func (s Service) DetailedCode() ServiceReason {
	code := s.Code()
	if code == ServiceOther && (strings.HasPrefix(s.Reason, "waiting for dependency") || strings.HasPrefix(s.Reason, "waiting for service")) {
		return ServiceDependency
	}
	return code
}

// DetailedCode is like Code, but also recognizes the waits of a cutover that are stored as ReplicaOther.
func (r *Replica) DetailedCode() ReplicaReason {
	switch code := r.Code(); {
	case code != ReplicaOther:
		return code
	case strings.Contains(r.Reason, WaitsForCutover):
		return ReplicaCutover
	case strings.Contains(r.Reason, WaitsForSharedNetwork):
		return ReplicaSharedNetwork
	}
	return ReplicaOther
}
