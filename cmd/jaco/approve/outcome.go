package approve

import (
	"cmp"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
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
	if tag.staysRolledBack {
		o.Effect = "stays rolled back, but the change is approved"
	}
	return o
}

// cannotCount reports whether the tag certainly counts on no cluster.
func (t tagOutcome) cannotCount() bool {
	return !slices.ContainsFunc(t.outcomes, func(o review.Outcome) bool { return o.TagProblem == "" || o.Doubt != "" })
}

// RenderOutcomes prints each outcome. It does not repeat the explanation if the previous deployment waits for the same reason.
func RenderOutcomes(out io.Writer, outcomes []review.Outcome, problemPrefix string) {
	var explained review.Outcome
	for _, o := range outcomes {
		renamed := o
		renamed.Name = explained.Name
		if o.State == review.Waits && reflect.DeepEqual(renamed, explained) {
			fmt.Fprintln(out, wrapLine(out, "  ", o.Name+" waits for the same reason"))
			continue
		}
		RenderOutcome(out, o, problemPrefix)
		explained = o
	}
}

// RenderOutcome prints one outcome, indented. All text passes through review.Printable.
func RenderOutcome(out io.Writer, o review.Outcome, problemPrefix string) {
	fmt.Fprintln(out, wrapLine(out, "  ", o.Summary()))
	lines := slices.Clone(o.Notes)
	for _, tag := range o.Ignored {
		lines = append(lines, strings.ToUpper(tag.Text[:1])+tag.Text[1:]+".")
	}
	if o.TagProblem != "" {
		lines = append(lines, problemPrefix+o.TagProblem)
	}
	if o.Doubt != "" {
		lines = append(lines, "This is uncertain: "+o.Doubt+".")
	}
	for _, line := range lines {
		fmt.Fprintln(out, wrapLine(out, "    ", line))
	}
}

// mergeClause describes the merge that outcomes assume. It returns "" for changes on the branch.
func mergeClause(b *branchForecaster, o review.Outcome) string {
	if b.pullRequest == nil {
		return ""
	}
	return fmt.Sprintf("%s into %s", cmp.Or(o.Merge.String(), "the merge"), review.Printable(b.pullRequest.Branch))
}

// renderOutcomes prints the outcomes of the tags of one question. The key is "" if the reviewer's key is unknown.
func renderOutcomes(out io.Writer, b *branchForecaster, tags []reviewTag, key string) {
	heading := "With your approval"
	if key == "" {
		heading = "Without your approval"
	}
	if merge := mergeClause(b, tags[0].outcome.outcomes[0]); merge != "" {
		heading += ", after " + merge
	}
	fmt.Fprintln(out, terminal.Paint(heading+":", terminal.Bold, terminal.NewTable(out).Colours))
	for _, tag := range tags {
		for _, o := range tag.outcome.outcomes {
			RenderOutcome(out, o, "Your tag would not count: ")
		}
	}
	if key == "" {
		fmt.Fprintln(out, "git's configuration does not show your key, so a tag is verified only between signing and pushing.")
	}
	fmt.Fprintln(out)
}

// renderReleases prints the changes that a tag releases besides its own.
func renderReleases(out io.Writer, tag reviewTag) {
	switch t := tag.outcome; {
	case t.unlisted != nil:
		fmt.Fprint(out, wrapLine(out, "", "! The new policy may release waiting changes, which cannot be listed: "+t.unlisted.Error()), "\n\n")
	case len(t.releases) == 0 && tag.scope == signing.TrustUnit && t.outcomes[0].State != review.Refused:
		fmt.Fprint(out, "The new policy releases no waiting or refused change.\n\n")
	}
	var sections []reviewSection
	for _, r := range tag.outcome.releases {
		sections = append(sections, reviewSection{r.Review, "This also releases", " at " + r.Head.Short(), []string{r.Reason}})
	}
	renderReview(out, sections...)
}

// checkSigned verifies the signature of one tag of a question before the push. If git has not used the expected key, it
// predicts the outcome of the question's approvals again.
func checkSigned(out io.Writer, b *branchForecaster, approvals []reviewTag, signed reviewTag, id signing.Hash, expected string) error {
	if isRequest := approvals[0].scope == ""; isRequest {
		return nil
	}
	key, err := keyOfTag(b, signed, id)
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
	renderOutcomes(out, b, approvals, key)
	if at := slices.IndexFunc(approvals, func(tag reviewTag) bool { return tag.outcome.cannotCount() }); at >= 0 {
		return fmt.Errorf("the tag %s was not pushed, because it would not count for %s", signed.name, approvals[at].scope)
	}
	return nil
}

func unacceptedSignature(tag reviewTag, err error) error {
	return cli.WithHint(fmt.Errorf("the tag %s was not pushed, because trust.yaml does not accept its signature: %w", tag.name, err), unknownKeyHint)
}

// keyOfTag returns the fingerprint of the key that has signed a tag.
func keyOfTag(b *branchForecaster, tag reviewTag, id signing.Hash) (string, error) {
	data, err := signing.ReadObject(b.repo, id, signing.TagObject)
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
