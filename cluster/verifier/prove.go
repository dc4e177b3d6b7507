package verifier

import (
	"errors"
	"fmt"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// ErrUnproved is returned by Prove if no approved revision compiles to the given spec.
var ErrUnproved = errors.New("the spec does not match any approved revision")

// Proof identifies the signed revision that a spec was compiled from.
type Proof struct {
	Revision     signing.Hash
	Signers      []signing.Approval
	TrustVersion int // version of the policy under which the revision was approved
	Claim        cluster.Claim
	Promotion    *signing.Promotion // nil unless a verified_in rule applied
}

// Prove checks that a service's spec was compiled from a signed revision. It verifies the whole
// history again, from this node's anchor commit up to the approval of the given revision, and
// compiles that revision. It returns a proof only if the compiled service has the given spec hash.
// Prove costs about 0.1 ms per commit, and runs only at a user's request.
func (v *Verifier) Prove(deployment, service string, revision signing.Hash, specHash string) (*Proof, error) {
	var proof *Proof
	err := v.replayClaims(func(claim cluster.Claim, position signing.Position) (bool, error) {
		unit := position.Units[deployment]
		if unit.Revision != revision || unit.Tree.IsZero() {
			return false, nil
		}
		digest, err := cluster.ContentDigest(v.config.Objects, position)
		if err != nil {
			return false, err
		}
		if digest != claim.Digest {
			return false, nil // this node refused the claim; the accepted claim for the same commit gives the same result
		}
		trust, err := signing.LoadTrust(v.config.Objects, position.Commit)
		if err != nil {
			return false, err
		}
		result, err := compileUnit(v.config.Objects, unitKey(deployment, unit), desired.Options{Ungated: true})
		if err != nil {
			return false, err
		}
		if result.invalid != nil {
			return false, nil
		}
		if spec := result.deployment.Service(cluster.DeclaredService(service)); spec != nil && spec.SpecHash == specHash {
			proof = &Proof{revision, unit.Signers, trust.Version, claim, unit.Promotion}
		}
		return proof != nil, nil
	})
	if err != nil {
		return nil, fmt.Errorf("prove %s/%s: %w", deployment, service, err)
	}
	if proof == nil {
		return nil, fmt.Errorf("%s/%s at %s: %w", deployment, service, revision.Short(), ErrUnproved)
	}
	return proof, nil
}

// replayClaims verifies the history again from this node's anchor commit. It calls visit with each
// claim whose commit it accepts and with the resulting position, until visit is done or fails. It
// does not check the claim's digest.
func (v *Verifier) replayClaims(visit func(cluster.Claim, signing.Position) (done bool, err error)) error {
	record := v.Record()
	position, _, err := signing.Anchor(v.config.Objects, record.Anchor)
	if err != nil {
		return err
	}
	position.Environments = record.Environments
	moved := record.Reanchors
	for _, claim := range v.config.State.Read().ClaimsAfter(0) {
		for len(moved) > 0 && moved[0].Claim < claim.Number {
			if position, _, err = signing.Reanchor(v.config.Objects, position, moved[0].Commit); err != nil {
				return err
			}
			moved = moved[1:]
		}
		verdict, err := signing.Verify(v.config.Objects, position, claim.Commit, v.options(claim.Rules, claim.Time, claim.Tags))
		if err != nil || verdict.Refusal != nil || verdict.Position.Commit != claim.Commit {
			continue // this node refused the claim originally, for the same reason
		}
		guard, err := cluster.PruneGuard(v.config.Objects, position, verdict, v.config.Branch)
		if err != nil {
			return err
		}
		if guard != nil {
			continue // this node also refused the claim originally
		}
		position = verdict.Position
		if done, err := visit(claim, position); done || err != nil {
			return err
		}
	}
	return nil
}
