package verifier

import (
	"errors"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

// evaluator verifies a commit with the given approval tags, from the accepted commit.
type evaluator func(commit signing.Hash, tags []signing.Hash) (*Evaluation, error)

// dateKeyRequests adds the key requests of the claims that this node has refused only for their timestamps. It is
// called before the claim with the evaluation e is accepted. The leader may have rotated the keys since such a claim,
// and this node would otherwise wait for a second rotation.
//
// This gives a compromised leader no way to pre-empt a rotation. The earlier claim must have all approvals, so the
// leader could have had it accepted with the right timestamp.
func (r *Record) dateKeyRequests(log *claimLog, claim cluster.Claim, e *Evaluation, evaluate evaluator) error {
	for _, before := range log.ClaimsAfter(r.Accepted.Number) {
		if before.Number >= claim.Number || r.ClusterKeys == e.Trust.ClusterKeys {
			break
		}
		earlier, err := evaluate(before.Commit, append(tagsBefore(log, r, before), before.Tags...))
		if errors.Is(err, signing.ErrNotFound) {
			continue
		}
		if err != nil {
			return err
		}
		if disagreement(earlier, before) == nil {
			r.KeyRequests = r.KeyRequests.After(r.ClusterKeys, earlier.Trust.ClusterKeys, before.Index)
			r.ClusterKeys = earlier.Trust.ClusterKeys
		}
	}
	return nil
}
