package verifier

import (
	"context"
	"errors"
	"fmt"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/claimcheck"
	"github.com/jaco-sh/jaco/cluster/proof"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// ErrUnproved is returned by Prove if no approved revision compiles to the given spec.
var ErrUnproved = errors.New("the spec does not match any approved revision")

// Proof identifies the signed revision that a spec was compiled from.
type Proof struct {
	Source       proof.ProofSource
	Signers      []signing.Approval
	TrustVersion int                // version of the policy under which the revision was approved
	Claim        uint64             // number of the claim that approved or activated the revision
	Promotion    *signing.Promotion // nil unless a verified_in rule applied
}

// Prove checks that a service's spec was compiled from a signed revision. It compiles the revision
// again, and returns a proof only if the service has the given spec hash.
//
// The approval comes from the trust store, which has every revision that may run. For any other
// revision, Prove verifies the history again from this node's anchor, and fetches the segments that
// this node lacks.
func (v *Verifier) Prove(ctx context.Context, deployment, service string, revision signing.Hash, specHash string) (*Proof, error) {
	p := prover{
		objects:    v.config.State.Read().Fetching(ctx).Evidence(),
		deployment: deployment, service: cluster.DeclaredService(service), revision: revision, specHash: specHash,
	}
	record := v.Record()
	if active := record.Units[deployment].Active; active != nil {
		p.kept = active.KeptDigests
	}
	proof, err := p.fromPins(&record)
	if err == nil && proof == nil {
		err = v.replayClaims(ctx, p.objects, func(claim cluster.Claim, position signing.Position) (done bool, err error) {
			proof, err = p.fromClaim(claim, position)
			return proof != nil, err
		})
	}
	if err != nil {
		return nil, fmt.Errorf("prove %s/%s: %w", deployment, service, err)
	}
	if proof == nil {
		return nil, fmt.Errorf("%s/%s at %s: %w", deployment, service, revision.Short(), ErrUnproved)
	}
	return proof, nil
}

// prover looks for the approval of one spec. Its methods return nil if they find none.
type prover struct {
	objects                       *cluster.Evidence
	deployment, service, specHash string
	revision                      signing.Hash
	kept                          desired.KeptDigests // the newest list, which includes the earlier lists
}

// fromPins looks among the revisions that may run.
func (p *prover) fromPins(record *Record) (*Proof, error) {
	unit := record.Units[p.deployment]
	for _, pin := range append([]*Pin{unit.Active, unit.Previous}, unit.Earlier...) {
		if pin == nil || pin.Revision != p.revision {
			continue
		}
		matches, err := p.compilesToSpec(pin.key(p.deployment))
		if err != nil {
			return nil, err
		}
		if matches {
			return &Proof{proof.ProofTrustStore, pin.Signers, pin.TrustVersion, pin.Claim, pin.Promotion}, nil
		}
	}
	return nil, nil
}

// fromClaim looks at the position that results from a claim.
func (p *prover) fromClaim(claim cluster.Claim, position signing.Position) (*Proof, error) {
	unit := position.Units[p.deployment]
	if unit.Revision != p.revision || unit.Tree.IsZero() {
		return nil, nil
	}
	// With another digest, this node refused the claim. The accepted claim for the same commit gives
	// the same result.
	if digest, err := cluster.ContentDigest(p.objects, position); err != nil || digest != claim.Digest {
		return nil, err
	}
	trust, err := position.Trust(p.objects)
	if err != nil {
		return nil, err
	}
	if matches, err := p.compilesUnderAnyRules(unitKey(p.deployment, unit)); err != nil || !matches {
		return nil, err
	}
	return &Proof{proof.ProofAnchor, unit.Signers, trust.Version, claim.Number, unit.Promotion}, nil
}

// compilesUnderAnyRules tries each version of the rules that gives other spec hashes. A revision may have been
// activated by a later claim than the claim that approved it, so the rules of that claim do not decide.
func (p *prover) compilesUnderAnyRules(key contentKey) (bool, error) {
	for _, rules := range specHashRules() {
		if matches, err := p.compilesToSpec(key.keeping(rules, p.kept)); matches || err != nil {
			return matches, err
		}
	}
	return false, nil
}

func (p *prover) compilesToSpec(key contentKey) (bool, error) {
	result, err := compileUnit(p.objects, key, desired.Options{Ungated: true})
	if err != nil || result.invalid != nil {
		return false, err
	}
	spec := result.deployment.Service(p.service)
	return spec != nil && spec.SpecHash == p.specHash, nil
}

// replayClaims verifies the history again from this node's anchor commit. It calls visit with each
// claim whose commit it accepts and with the resulting position, until visit is done or fails. It
// does not check the claim's digest.
func (v *Verifier) replayClaims(ctx context.Context, evidence *cluster.Evidence, visit func(cluster.Claim, signing.Position) (done bool, err error)) error {
	record := v.Record()
	position, _, err := signing.Anchor(evidence, record.Anchor)
	if err != nil {
		return err
	}
	position.Environments = record.Environments
	moved := record.Reanchors
	for claim, err := range evidence.ClaimsAfter(0) {
		if err := errors.Join(err, ctx.Err()); err != nil {
			return err
		}
		for len(moved) > 0 && moved[0].Claim < claim.Number {
			if position, _, err = signing.Reanchor(evidence, position, moved[0].Commit); err != nil {
				return err
			}
			moved = moved[1:]
		}
		options := v.options(claim.Rules, claim.Time, claim.Tags)
		verdict, err := signing.Verify(evidence, position, claim.Commit, options)
		if cluster.IsSegmentError(err) {
			return err
		}
		if err != nil || verdict.Refusal != nil || verdict.Position.Commit != claim.Commit {
			continue // this node refused the claim originally, for the same reason
		}
		guard, err := claimcheck.PruneGuard(evidence, position, verdict, options)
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
