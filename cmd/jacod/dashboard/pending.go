package dashboard

import (
	"context"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/signing"
)

// pendingCard is a waiting change, with what an approval would cover.
type pendingCard struct {
	*status.Pending // the first change of the group
	Group           status.PendingGroup
	Change          *review.Review // nil if it is not available
	Ignored         []status.IgnoredTag
	Running         string // see status.Problem
}

// maxReviews limits the reviews on one page.
const maxReviews = 5

// pendingCards returns a card for each group of changes. It omits the reviews that are not ready after historyTimeout.
func (d *Dashboard) pendingCards(ctx context.Context, st *status.Status, pending []status.Pending) []pendingCard {
	ctx, cancel := context.WithTimeout(ctx, historyTimeout)
	defer cancel()
	groups := st.Cluster.GroupPending(pending)
	cards := make([]pendingCard, len(groups))
	for i, group := range groups {
		first := &group.Changes[0]
		cards[i] = pendingCard{Pending: first, Group: group}
		for _, p := range group.Changes {
			cards[i].Ignored = append(cards[i].Ignored, st.Sync.IgnoredTagsOf(p.Deployment)...)
		}
		for k := range st.Deployments {
			if waiting := &st.Deployments[k]; waiting.Name == first.Deployment && len(waiting.Problems) > 0 {
				cards[i].Running = waiting.Problems[0].Running
			}
		}
		if i < maxReviews && first.Deployment != signing.ReanchorUnit {
			if r, err := d.source.Review(ctx, first.Deployment); err == nil && r.Head.String() == first.Revision {
				cards[i].Change = r
			}
		}
	}
	return cards
}
