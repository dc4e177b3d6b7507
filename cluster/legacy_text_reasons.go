package cluster

import (
	"fmt"
	"strconv"
	"strings"
)

// This file converts between the typed fields of reason.go and the sentences that stood for them
// before formatTypedReasons. Never edit the texts; see legacy_text.go.
//
// The parse functions read old records. The other functions write text for older nodes. They leave
// a sentence alone if it has the old spelling, and otherwise add the part that older nodes look for.

// legacyServicePrefixes lists the prefix by which older nodes recognize each kind of
// Service.Reason. If a reason does not start with its prefix, the prefix and the filler text are
// prepended.
var legacyServicePrefixes = []struct {
	code           ServiceReason
	prefix, filler string
}{
	{ServiceNoNode, "no node: ", ""},
	{ServiceNoAddress, "no address: ", ""},
	{ServiceGaveUp, "gave up on ", "a slot: "},
	{ServicePlanRefused, "the cluster state refuses the scheduler's plan", ": "},
	{ServiceVolumeUnavailable, "its volume ", "is unavailable: "},
	{ServiceVolumeMoving, "moves its volume ", "to another node: "},
	{ServiceVolumeStuck, "cannot move its volume ", "to another node: "},
	{ServiceRunFailed, "failed: the run ", "of a job: "},
	{ServiceRunSkipped, "left out the run of ", "a job: "},
}

// legacyPauseSuffix identifies a ServiceMassLossPause reason. It is checked only if no entry of
// legacyServicePrefixes matches.
const legacyPauseSuffix = " before moving replicas"

func parseLegacyServiceReason(text string) ServiceReason {
	for _, p := range legacyServicePrefixes {
		if strings.HasPrefix(text, p.prefix) {
			return p.code
		}
	}
	if strings.HasSuffix(text, legacyPauseSuffix) {
		return ServiceMassLossPause
	}
	return ServiceOther
}

func legacyServiceReason(code ServiceReason, text string) string {
	if code == ServiceMassLossPause && !strings.HasSuffix(text, legacyPauseSuffix) {
		return text + "; waiting" + legacyPauseSuffix
	}
	for _, p := range legacyServicePrefixes {
		if p.code == code && !strings.HasPrefix(text, p.prefix) {
			return p.prefix + p.filler + text
		}
	}
	return text
}

// Prefixes of Replica.Reason.
const (
	legacyRestoring = "restores "
	legacyClockSkew = "the node refused the newest claim for its time, see to the clocks: "
)

func parseLegacyReplicaReason(text string) ReplicaReason {
	switch {
	case strings.HasPrefix(text, legacyRestoring):
		return ReplicaRestoring
	case strings.HasPrefix(text, legacyClockSkew):
		return ReplicaClockSkew
	}
	return ReplicaOther
}

func legacyReplicaReason(code ReplicaReason, text string) string {
	switch {
	case code == ReplicaRestoring && !strings.HasPrefix(text, legacyRestoring):
		return legacyRestoring + "a volume: " + text
	case code == ReplicaClockSkew && !strings.HasPrefix(text, legacyClockSkew):
		return legacyClockSkew + text
	}
	return text
}

// parseLegacyFailure returns the service that a DeploymentStatus.Failure starts with.
func parseLegacyFailure(text string) string {
	service, _, _ := strings.Cut(text, ": ")
	return service
}

func legacyFailure(service, text string) string {
	if strings.HasPrefix(text, service+": ") {
		return text
	}
	return service + ": " + text
}

var legacyMoveVerbs = map[MoveState]string{
	Moving:     "moves",
	Moved:      "moved",
	MovingBack: "moves back",
	MovedBack:  "moved back",
	NotMoved:   "did not move",
	Prepares:   "is to go",
}

// legacyPressure marks a move whose ForPressure is set. SlotMove.Why then starts with the source
// node's name, followed by this text.
const legacyPressure = " was short of "

// parseLegacySlotMove parses a Rollout.Reason such as "slot 2 moves from n1 to n3: why". It returns
// the zero SlotMove for any other text.
func parseLegacySlotMove(text string) SlotMove {
	text, isMove := strings.CutPrefix(text, "slot ")
	if !isMove {
		return SlotMove{}
	}
	number, text, _ := strings.Cut(text, " ")
	verb, text, _ := strings.Cut(text, " from ")
	from, text, _ := strings.Cut(text, " to ")
	to, why, complete := strings.Cut(text, ": ")
	slot, err := strconv.Atoi(number)
	if err != nil || !complete {
		return SlotMove{}
	}
	for state, known := range legacyMoveVerbs {
		if verb == known {
			return SlotMove{State: state, Slot: slot, From: from, To: to, Why: why, ForPressure: strings.HasPrefix(why, from+legacyPressure)}
		}
	}
	return SlotMove{}
}

func legacySlotMove(m SlotMove) string {
	if m.ForPressure && !strings.HasPrefix(m.Why, m.From+legacyPressure) {
		m.Why = m.From + legacyPressure + "resources: " + m.Why
	}
	return fmt.Sprintf("slot %d %s from %s to %s: %s", m.Slot, legacyMoveVerbs[m.State], m.From, m.To, m.Why)
}
