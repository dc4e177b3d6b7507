package verifier

import (
	"slices"
	"time"

	"github.com/jaco-sh/jaco/signing"
)

// UnitFloor holds the rollback floors of one deployment on a cluster with environments.
type UnitFloor struct {
	// Active is the floor in force, or nil.
	Active *Floor `json:"active,omitempty"`
	// Waiting is a floor whose signer may not approve the deployment, but whose claim changed the
	// deployment. It takes effect with the deployment's next revision.
	Waiting *Floor `json:"waiting,omitempty"`
}

// updateFloors applies the Rollback-Floor trailers of an accepted claim. r.Units must already hold
// the claim's revisions.
//
// On a cluster without environments, a floor applies to every deployment. With environments, that
// would let a staging signer disable the rollbacks of production.
func (r *Record) updateFloors(e *Evaluation, claim uint64, at time.Time) {
	position := e.Verdict.Position
	floors := map[string]UnitFloor{}
	for name := range r.Units {
		floors[name] = r.UnitFloors[name]
	}
	for _, commit := range e.Verdict.Commits {
		if !commit.RollbackFloor {
			continue
		}
		floor := &Floor{Claim: claim, Commit: commit.Commit}
		if len(position.Environments) == 0 {
			r.Floor = floor
			continue
		}
		for name, f := range floors {
			folder, environment := position.Locate(name)
			file := "deployments/" + folder + "/compose.yaml"
			waits := position.Units[name].Waits
			switch approvers := e.Trust.In(environment).AlsoApproves(file, file, signing.Unit{}, at).Eligible; {
			case slices.Contains(approvers, commit.Signer):
				f = UnitFloor{Active: floor}
			case slices.Contains(e.Verdict.Approved, name), !waits.IsZero() && waits != e.From.Units[name].Waits:
				f.Waiting = floor
			}
			floors[name] = f
		}
	}
	r.UnitFloors = nil
	for name, f := range floors {
		if active := r.Units[name].Active; f.Waiting != nil && active != nil && active.Claim == claim {
			f = UnitFloor{Active: f.Waiting}
		}
		if f == (UnitFloor{}) {
			continue
		}
		if r.UnitFloors == nil {
			r.UnitFloors = map[string]UnitFloor{}
		}
		r.UnitFloors[name] = f
	}
}
