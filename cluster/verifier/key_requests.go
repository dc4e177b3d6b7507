package verifier

import (
	"errors"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

// dateKeyRequests adds the key requests of the claims that this node has refused only for their timestamps. It is
// called before the claim with the evaluation e is accepted. The leader may have rotated the keys since such a claim,
// and this node would otherwise wait for a second rotation.
//
// This gives a compromised leader no way to pre-empt a rotation. The earlier claim must have all approvals, so the
// leader could have had it accepted with the right timestamp.
func (v *Verifier) dateKeyRequests(
	log *claimLog, record *Record, claim cluster.Claim, e *Evaluation, at time.Time,
) error {
	for _, before := range log.ClaimsAfter(record.Accepted.Number) {
		if before.Number >= claim.Number || record.ClusterKeys == e.Trust.ClusterKeys {
			break
		}
		tags := append(tagsBefore(log, record, before), before.Tags...)
		earlier, err := v.evaluateClaim(log, record, before.Commit, v.options(record.Rules, at, tags))
		if errors.Is(err, signing.ErrNotFound) {
			continue
		}
		if err != nil {
			return err
		}
		if disagreement(earlier, before) == nil {
			record.KeyRequests = record.KeyRequests.After(record.ClusterKeys, earlier.Trust.ClusterKeys, before.Index)
			record.ClusterKeys = earlier.Trust.ClusterKeys
		}
	}
	return nil
}
