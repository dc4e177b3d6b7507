package dashboard

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/signing"
)

// waitingCard is a release, a one-off command or a rollback that lacks an approval. A change has a pendingCard.
type waitingCard struct {
	Deployment string
	Kind       string // such as "release"; "" for a release that is no longer offered
	Summary    string
	Request    *status.Action // nil for a release
	Step       status.Step
}

// waitingCards returns the cards of all deployments in a status that is already restricted to the viewer.
func waitingCards(st *status.Status, v viewer) (cards []waitingCard) {
	for _, r := range st.Sync.Releases {
		card := waitingCard{Deployment: r.Deployment, Summary: r.String(),
			Step: r.Step(st.Cluster.DisplayName(r.Deployment))}
		if r.Unfit == "" {
			card.Kind = "release"
		}
		cards = append(cards, card)
	}
	for i := range st.Deployments {
		d := &st.Deployments[i]
		for _, a := range v.visibleActions(d.Actions) {
			if !a.AwaitsApproval() {
				continue
			}
			card := waitingCard{
				Deployment: d.Name, Kind: string(a.Action), Summary: a.Reason, Request: &a,
				Step: status.Step{Text: "To approve it", Command: a.NextStep()},
			}
			if a.Action == signing.ActionExec {
				card.Kind = "command"
			}
			cards = append(cards, card)
		}
	}
	return cards
}

// waitingKinds returns the distinct kinds of the cards, by deployment.
func waitingKinds(cards []waitingCard) map[string][]string {
	kinds := map[string][]string{}
	for _, card := range cards {
		if card.Kind != "" && !slices.Contains(kinds[card.Deployment], card.Kind) {
			kinds[card.Deployment] = append(kinds[card.Deployment], card.Kind)
		}
	}
	return kinds
}
