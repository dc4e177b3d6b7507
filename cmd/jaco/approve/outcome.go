package approve

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/signing"
)

// tagOutcome is the predicted effect of one approval tag.
type tagOutcome struct {
	outcomes []review.Outcome // one for each cluster with a different result
	releases []review.Release
	// unlisted is set if the releases could not be determined.
	unlisted error
}

// predictTag verifies the history with a tag by the given key. Without a key, it returns the outcome without the tag.
func predictTag(b *branchForecaster, tag reviewTag, key string) (t tagOutcome) {
	planned := tag.planned(key)
	t.outcomes = b.outcomes(tag.scope, func(f unitForecast) review.Outcome {
		if key == "" {
			return f.Outcome(f.unit, tag.scope)
		}
		return f.OutcomeWith(f.unit, tag.scope, planned)
	})
	for i := range t.outcomes {
		t.outcomes[i] = tag.withEffect(t.outcomes[i])
	}
	if releases, err := b.releases(tag.scope, planned); err == nil || tag.scope == signing.TrustUnit {
		t.releases, t.unlisted = releases, err
	}
	return t
}

// withEffect corrects an outcome, so that it says "starts" only if something starts.
func (tag reviewTag) withEffect(o review.Outcome) review.Outcome {
	o = tag.plan.apply(o)
	if tag.staysRolledBack {
		o.Effect = "stays rolled back, but the change is approved"
	}
	return o
}

// cannotCount reports whether the tag certainly counts on no cluster.
func (t tagOutcome) cannotCount() bool {
	return !slices.ContainsFunc(t.outcomes, func(o review.Outcome) bool { return o.TagProblem == "" || o.Doubt != "" })
}

// RenderOutcomes prints the outcomes, indented. Outcomes that differ only in their names share their lines. Wide output
// adds the reasons for missing approvals. All text passes through review.Printable.
func RenderOutcomes(out io.Writer, outcomes []review.Outcome, problemPrefix string, isWide bool) {
	var texts []string
	var distinct []review.Outcome
	var names [][]string
	for _, o := range outcomes {
		text := strings.Join(outcomeLines(o, nil, problemPrefix, isWide), "\n")
		at := slices.Index(texts, text)
		if at < 0 {
			at = len(texts)
			texts = append(texts, text)
			distinct = append(distinct, o)
			names = append(names, nil)
		}
		names[at] = append(names[at], o.Name)
	}
	for i, o := range distinct {
		indent := "  "
		for _, line := range outcomeLines(o, names[i], problemPrefix, isWide) {
			fmt.Fprintln(out, wrapLine(out, indent, line))
			indent = "    "
		}
	}
}

// outcomeLines returns the summary of an outcome for the named units, followed by its details.
func outcomeLines(o review.Outcome, names []string, problemPrefix string, isWide bool) []string {
	lines := []string{o.SummaryFor(names...)}
	if isWide && o.State == review.Waits && o.Awaited != "" {
		lines = append(lines, o.Reason)
	}
	lines = append(lines, o.Notes...)
	for _, tag := range o.Ignored {
		lines = append(lines, strings.ToUpper(tag.Text[:1])+tag.Text[1:]+".")
	}
	if o.TagProblem != "" {
		lines = append(lines, problemPrefix+o.TagProblem)
	}
	if o.Doubt != "" {
		lines = append(lines, "This is uncertain: "+o.Doubt+".")
	}
	return lines
}

// mergeClause describes the merge that outcomes assume. It returns "" for changes on the branch.
func mergeClause(b *branchForecaster, o review.Outcome) string {
	if b.pullRequest == nil {
		return ""
	}
	return fmt.Sprintf("%s into %s", cmp.Or(o.Merge.String(), "the merge"), review.Printable(b.pullRequest.Branch))
}

// approvalHeading introduces the outcomes of the tags of one question. The key is "" if the reviewer's key is unknown.
func approvalHeading(b *branchForecaster, tags []reviewTag, key string) string {
	heading := "With your approval"
	if key == "" {
		heading = "Without your approval, because git's configuration does not show your key"
	}
	if merge := mergeClause(b, tags[0].outcome.outcomes[0]); merge != "" {
		heading += ", after " + merge
	}
	return heading
}

// renderReleases prints the changes that a tag releases besides its own.
func renderReleases(out io.Writer, isWide bool, tag reviewTag) {
	switch t := tag.outcome; {
	case t.unlisted != nil:
		fmt.Fprint(out, wrapLine(out, "", "! The new policy may release waiting changes, which cannot be listed: "+t.unlisted.Error()), "\n\n")
	case isWide && len(t.releases) == 0 && tag.scope == signing.TrustUnit:
		fmt.Fprint(out, "The new policy releases no waiting or refused change.\n\n")
	}
	var sections []reviewSection
	for _, r := range tag.outcome.releases {
		sections = append(sections, reviewSection{
			Review: r.Review, kind: "This also releases", commits: " at " + r.Head.Short(), notes: []string{r.Reason},
		})
	}
	renderReview(out, isWide, sections...)
}

// checkSigned verifies the signature of one tag of a question before the push. If git has not used the expected key, it
// predicts the outcome of the question's approvals again.
func (s *reviewSession) checkSigned(
	b *branchForecaster, approvals []reviewTag, signed reviewTag, expected string,
) error {
	if isRequest := approvals[0].scope == ""; isRequest {
		return nil
	}
	key, err := keyOfTag(b, signed)
	switch {
	case err != nil && slices.ContainsFunc(approvals[0].outcome.outcomes, func(o review.Outcome) bool { return o.Doubt != "" }):
		return nil // another policy may be in force
	case err != nil:
		return unacceptedSignature(signed, err)
	case key == expected:
		return nil
	}
	for i := range approvals {
		approvals[i].outcome = predictTag(b, approvals[i], key)
	}
	s.showOutcomes(approvals, approvalHeading(b, approvals, key))
	if at := slices.IndexFunc(approvals, func(tag reviewTag) bool { return tag.outcome.cannotCount() }); at >= 0 {
		return fmt.Errorf("the tag %s was not pushed, because it would not count for %s", signed.name, approvals[at].scope)
	}
	return nil
}

func unacceptedSignature(tag reviewTag, err error) error {
	return cli.WithHint(fmt.Errorf("the tag %s was not pushed, because trust.yaml does not accept its signature: %w", tag.name, err), unknownKeyHint)
}

// keyOfTag returns the fingerprint of the key that has signed a tag.
func keyOfTag(b *branchForecaster, tag reviewTag) (string, error) {
	data, err := signing.ReadObject(b.repo, tag.id, signing.TagObject)
	if err != nil {
		return "", err
	}
	signed, err := signing.DecodeTag(data)
	if err != nil {
		return "", err
	}
	policies := []*signing.Trust{b.trust}
	if proposed, err := fleet.OpenCommit(b.repo, tag.commit); err == nil && tag.scope == signing.TrustUnit {
		policies = append(policies, proposed.Written)
	}
	return review.SigningKey(signed, time.Now(), policies...)
}
