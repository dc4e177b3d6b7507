package dashboard

import (
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
)

// problemCard is a problem of a deployment or a node.
type problemCard struct {
	status.Problem
	Subject string
	Link    string // the subject's page; "" on that page
	Tone    string
	Lines   []LogLine // the log of the failed replica
}

// maxProblemCards limits the cards of deployments on the start page. Its table links to the others.
const maxProblemCards = 5

// deploymentCards returns a card for each problem, except a missing approval, which has a pendingCard.
func deploymentCards(d *status.Deployment, problems []status.Problem) (cards []problemCard) {
	if d.Sync == status.AxisAwaitingApproval && len(problems) > 0 {
		problems = problems[1:]
	}
	for _, p := range problems {
		card := problemCard{Problem: p, Subject: d.DisplayName(), Tone: "warn"}
		if tone(string(d.Health)) == "bad" {
			card.Tone = "bad"
		}
		cards = append(cards, card)
	}
	return cards
}

// nodeCards returns the card for a node that is down or drained, or nothing.
func nodeCards(st *status.Status, n *status.Node) []problemCard {
	p := st.NodeProblem(n)
	if p == nil {
		return nil
	}
	card := problemCard{Problem: *p, Subject: n.Name, Link: "/nodes/" + n.Name, Tone: "warn"}
	if n.State == cluster.NodeDown {
		card.Tone = "bad"
	}
	return []problemCard{card}
}

// fleetCards returns the cards of the start page.
func fleetCards(st *status.Status) (cards []problemCard) {
	for i := range st.Nodes {
		cards = append(cards, nodeCards(st, &st.Nodes[i])...)
	}
	limit := len(cards) + maxProblemCards
	for i := 0; i < len(st.Deployments) && len(cards) < limit; i++ {
		d := &st.Deployments[i]
		for _, card := range deploymentCards(d, d.Problems) {
			card.Link = "/deployments/" + d.Name
			cards = append(cards, card)
		}
	}
	return cards
}
