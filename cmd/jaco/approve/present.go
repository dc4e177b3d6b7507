package approve

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
)

// errNotSigned means that the reviewer has declined, or that no tag could count.
var errNotSigned = errors.New("nothing was signed")

// present prints each group and, with --sign, asks whether to sign it. It then pushes all signed tags at once, and
// returns them.
func (s *reviewSession) present(ctx context.Context, groups []reviewGroup) (pushed []reviewTag, err error) {
	s.key = s.repo.ConfiguredKey(ctx)
	planner{global: s.global, branch: s.branch}.addPlans(ctx, groups)
	if isEncoded(s.output) {
		return nil, s.encode(groups)
	}
	for _, line := range s.requests {
		terminal.Println(s.out, line, "  ")
	}
	if len(groups) == 0 {
		if len(s.requests) == 0 {
			_, err = fmt.Fprintln(s.out, "Nothing to approve. `jaco status sync` shows the state of the repository.")
		}
		return nil, err
	}
	s.nameKeys(ctx, groups)
	var lists []reviewTag
	for i, g := range groups {
		if i > 0 {
			fmt.Fprintln(s.out)
		}
		if g.tags = s.offer(g); len(g.tags) == 0 || !s.confirm(g) {
			continue
		}
		signed, err := s.signGroup(ctx, s.branch, g.tags, s.key)
		if err != nil {
			return nil, errors.Join(err, s.pushTags(ctx, lists))
		}
		lists = append(lists, signed...)
		pushed = append(pushed, g.tags...)
	}
	if s.sign && len(pushed) == 0 {
		return nil, errNotSigned
	}
	if err := s.pushTags(ctx, lists); err != nil {
		return nil, err
	}
	return pushed, nil
}

// offer prints a group with its verdict, and returns the tags about which --sign asks. If there are none, --sign prints
// only the reason.
func (s *reviewSession) offer(g reviewGroup) []reviewTag {
	if refusal := cmp.Or(g.foreignReader(), g.refusal("You cannot approve "+scopesOf(g.tags))); refusal != nil {
		if !s.sign {
			s.show(reviewGroup{sections: g.sections}, "")
		}
		terminal.Println(s.out, refusal.Error(), "")
		return nil
	}
	heading := ""
	counting := g.tags
	if isApproval := len(g.tags) > 0 && g.tags[0].scope != ""; isApproval {
		counting = predictGroup(s.branch, g.tags, s.key)
		heading = approvalHeading(s.branch, g.tags, s.key)
		if s.sign && len(counting) == 0 {
			s.showOutcomes(g.tags, heading)
			return nil
		}
	}
	s.show(g, heading)
	if s.sign && len(g.tags) > 0 {
		return counting
	}
	if len(counting) > 0 || len(g.tags) == 0 {
		fmt.Fprintln(s.out, g.next)
	}
	return nil
}

// predictGroup sets the outcomes of approval tags by a key, and returns the tags that may count.
func predictGroup(b *branchForecaster, tags []reviewTag, key string) []reviewTag {
	shown := map[string]bool{}
	for i := range tags {
		tags[i].outcome = predictTag(b, tags[i], key)
		// Each tag on an unsigned commit releases the same changes.
		tags[i].outcome.releases = slices.DeleteFunc(tags[i].outcome.releases, func(r review.Release) bool {
			return shown[r.Name]
		})
		for _, r := range tags[i].outcome.releases {
			shown[r.Name] = !tags[i].outcome.cannotCount()
		}
	}
	return slices.DeleteFunc(slices.Clone(tags), func(tag reviewTag) bool { return tag.outcome.cannotCount() })
}

// encodedReview is one item of `jaco audit review -o json`.
type encodedReview struct {
	*review.Review
	Outcomes []review.Outcome `json:"outcomes,omitempty"`
	Releases []review.Release `json:"releases,omitempty"`
}

// encode prints the groups as JSON or YAML. The first section of each tag has that tag's outcome.
func (s *reviewSession) encode(groups []reviewGroup) error {
	all := []encodedReview{}
	for _, g := range groups {
		for i, section := range g.sections {
			item := encodedReview{Review: section.Review}
			if at := slices.IndexFunc(g.tags,
				func(tag reviewTag) bool { return tag.scope != "" && tag.section == i }); at >= 0 {
				predicted := predictTag(s.branch, g.tags[at], s.key)
				item.Outcomes = predicted.outcomes
				item.Releases = predicted.releases
			}
			all = append(all, item)
		}
	}
	_, err := cli.EncodeOutput(s.out, s.output, all)
	return err
}
