package review

import (
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/signing"
)

// addSignersSummary describes who is added or removed, and marks the changed settings that these sentences cover.
func (r *Review) addSignersSummary(before, after *signing.Trust) {
	has := func(trust *signing.Trust, name string) bool {
		return slices.ContainsFunc(trust.Signers, func(s signing.Signer) bool { return s.Name == name })
	}
	var removed []string
	for _, s := range before.Signers {
		switch {
		case !has(after, s.Name):
			r.Summary, removed = append(r.Summary, s.Name+" is removed"), append(removed, s.Name)
		case slices.Contains(before.Root, s.Name) && !slices.Contains(after.Root, s.Name):
			r.Summary = append(r.Summary, s.Name+" is no longer a root signer")
		}
	}
	for _, s := range after.Signers {
		isRoot := slices.Contains(after.Root, s.Name)
		switch {
		case !has(before, s.Name) && isRoot:
			r.Summary = append(r.Summary, s.Name+" is added as a root signer")
		case !has(before, s.Name):
			r.Summary = append(r.Summary, s.Name+" is added as a signer")
		case isRoot && !slices.Contains(before.Root, s.Name):
			r.Summary = append(r.Summary, s.Name+" becomes a root signer")
		}
	}
	for i := range r.Changes {
		c := &r.Changes[i]
		c.Summarized = c.Field == "root.signers" || slices.Contains(removed, signerOfField(c.Field))
	}
}

// NewImageGrants describes the image grants that a new policy adds, with one sentence for each bot.
func NewImageGrants(before, after *signing.Trust) (sentences []string) {
	earlier := map[string][]string{}
	for _, s := range before.Signers {
		earlier[s.Name] = s.Images
	}
	for _, s := range after.Signers {
		added := slices.DeleteFunc(slices.Clone(s.Images), func(name string) bool { return slices.Contains(earlier[s.Name], name) })
		if len(added) > 0 {
			sentences = append(sentences, "this lets the bot "+s.Name+" set the image tags of "+strings.Join(added, ", ")+" without an approval")
		}
	}
	return sentences
}

// signerOfField returns NAME for the setting signers.NAME.FIELD or signers.NAME.keys.N, and otherwise "". A name can contain dots.
func signerOfField(field string) string {
	rest, found := strings.CutPrefix(field, "signers.")
	if !found {
		return ""
	}
	rest = strings.TrimSuffix(strings.TrimRight(rest, "0123456789"), ".")
	return rest[:max(strings.LastIndex(rest, "."), 0)]
}
