package dashboard

import (
	"context"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/signing"
)

// pendingCard is a waiting change, with what an approval would cover.
type pendingCard struct {
	*status.Pending
	Change  *review.Review // nil if it is not available
	Ignored []status.IgnoredTag
	Running string // see status.Problem
}

// maxReviews limits the reviews on one page.
const maxReviews = 5

// pendingCards returns a card for each change. It omits the reviews that are not ready after historyTimeout.
func (d *Dashboard) pendingCards(ctx context.Context, st *status.Status, pending []status.Pending) []pendingCard {
	ctx, cancel := context.WithTimeout(ctx, historyTimeout)
	defer cancel()
	cards := make([]pendingCard, len(pending))
	for i := range pending {
		cards[i].Ignored = st.Sync.IgnoredTagsOf(pending[i].Deployment)
		for k := range st.Deployments {
			if waiting := &st.Deployments[k]; waiting.Name == pending[i].Deployment && len(waiting.Problems) > 0 {
				cards[i].Running = waiting.Problems[0].Running
			}
		}
		if cards[i].Pending = &pending[i]; i < maxReviews && pending[i].Deployment != signing.ReanchorUnit {
			if r, err := d.source.Review(ctx, pending[i].Deployment); err == nil && r.Head.String() == pending[i].Revision {
				cards[i].Change = r
			}
		}
	}
	return cards
}
