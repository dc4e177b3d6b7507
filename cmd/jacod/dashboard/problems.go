package dashboard

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
)

// problemCard is a problem of a deployment or a node.
type problemCard struct {
	status.Problem
	Subject    string
	Link       string // the subject's page; "" on that page
	Tone       string
	Log        *logFilter // selects the log of the failed replica; nil without such a replica
	Lines      []LogLine  // the end of that log
	NeedsLogin bool       // a login may give access to that log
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
	if len(cards) > 0 { // the problem with the data comes after a problem with a later commit
		last := &cards[len(cards)-1]
		last.Steps = slices.Concat(d.DataPatchSteps(), last.Steps)
		if failed := d.FailedReplica; failed != nil {
			last.Log = &logFilter{Deployment: d.Name, Service: failed.Service, Replica: failed.ID}
		}
	}
	return cards
}

// addFailedLines adds the last log lines of the failed replicas to their cards, if the viewer may read logs.
func (d *Dashboard) addFailedLines(r *http.Request, cards []problemCard, limit int) {
	ctx, cancel := context.WithTimeout(r.Context(), remoteDataTimeout)
	defer cancel()
	var reads sync.WaitGroup // so that an unreachable node does not use up the time of the other cards
	for i := range cards {
		switch card := &cards[i]; {
		case card.Log == nil:
		case viewerOf(r).mayReadLogs():
			reads.Go(func() { card.Lines, _ = d.logLines(ctx, *card.Log, limit) }) // the lines are optional
		default:
			card.NeedsLogin = !viewerOf(r).loggedIn()
		}
	}
	reads.Wait()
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
		if d.Preview != nil { // its row has the summary, and the cards are limited
			continue
		}
		for _, card := range deploymentCards(d, d.Problems) {
			card.Link = "/deployments/" + d.Name
			cards = append(cards, card)
		}
	}
	return cards
}

// textSpan is a part of a message. The template "prose" escapes it like any other text.
type textSpan struct {
	Text string
	Code bool // the text was between backticks
}

// splitCode splits a message at the pairs of backticks in each line. A backtick without a partner stays in the text.
func splitCode(message string) (spans []textSpan) {
	for line := range strings.Lines(message) {
		for strings.Count(line, "`") >= 2 {
			parts := strings.SplitN(line, "`", 3)
			spans, line = append(spans, textSpan{Text: parts[0]}, textSpan{Text: parts[1], Code: true}), parts[2]
		}
		spans = append(spans, textSpan{Text: line})
	}
	return spans
}
