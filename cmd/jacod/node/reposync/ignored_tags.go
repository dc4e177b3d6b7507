package reposync

import (
	"errors"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/verifier"
	"github.com/jaco-sh/jaco/gitsync"
	"github.com/jaco-sh/jaco/signing"
)

// maxExaminedInvalidTags limits the tags without a valid signature whose commits are read for one unit,
// because anyone may be able to push such tags.
const maxExaminedInvalidTags = 5

// IgnoredTags implements gitsync.Judge.
func (j Evaluator) IgnoredTags(src signing.Source, e *gitsync.Evaluation, signed []signing.Hash, invalid []gitsync.InvalidTag) ([]gitsync.IgnoredTag, error) {
	evaluation, ok := e.Token.(*verifier.Evaluation)
	if !ok {
		return nil, errors.New("the evaluation does not come from this node's verifier")
	}
	at, waiting := evaluation.Verdict.Position, evaluation.Verdict.Pending
	if e.Unsigned != nil {
		at, waiting = e.Unsigned.Position, slices.Concat(e.Unsigned.Pending, waiting)
	}
	if len(waiting) == 0 {
		return nil, nil
	}
	ignored, examined := selectInvalidTags(invalid, waiting, at.Environments)
	// Examine the two groups separately, so that invalid tags cannot displace the tags of signers.
	for _, tags := range [][]signing.Hash{signed, examined} {
		if len(tags) == 0 {
			continue
		}
		found, err := evaluation.IgnoredTags(j.Verifier.WithComputedTrees(src), at, tags)
		if err != nil {
			return ignored, err
		}
		for _, tag := range found {
			described := gitsync.IgnoredTag{Name: tag.Name, Unit: tag.Unit, Signer: tag.Signer, Code: tag.Reason, Reason: tag.Reason.ForTag()}
			if i := slices.IndexFunc(invalid, func(t gitsync.InvalidTag) bool { return t.Name == tag.Name }); i >= 0 {
				described = invalid[i].Ignored(tag.Unit) // has the exact problem of the signature
			}
			ignored = append(ignored, described)
		}
	}
	return ignored, nil
}

// selectInvalidTags finds the invalid tags that name a waiting unit. A tag without a usable object has never
// counted, so it is reported at once. The other tags may be used approvals of a former signer, so the newest of
// them are returned for examination.
func selectInvalidTags(invalid []gitsync.InvalidTag, waiting []signing.Pending, environments []string) (ignored []gitsync.IgnoredTag, examined []signing.Hash) {
	newestFirst := slices.SortedStableFunc(slices.Values(invalid), func(a, b gitsync.InvalidTag) int { return b.CreatedAt.Compare(a.CreatedAt) })
	seen := map[string]bool{}
	for _, change := range waiting {
		if seen[change.Unit] {
			continue
		}
		seen[change.Unit] = true
		limit := len(examined) + maxExaminedInvalidTags
		for _, tag := range newestFirst {
			switch {
			case !isReadableList(tag) && !namesUnit(tag.Name, change.Unit, environments):
			case tag.CreatedAt.IsZero():
				ignored = append(ignored, tag.Ignored(change.Unit))
			case len(examined) < limit:
				examined = append(examined, tag.ID)
			}
		}
	}
	return ignored, examined
}

// isReadableList reports whether a tag lists its units in its message, which only an examination reads.
func isReadableList(tag gitsync.InvalidTag) bool {
	return strings.HasPrefix(tag.Name, "approve/"+signing.ListScope+"/") && !tag.CreatedAt.IsZero()
}

// namesUnit reports whether a tag's name has the form of an approval of the unit.
func namesUnit(tag, unit string, environments []string) bool {
	rest, isApproval := strings.CutPrefix(tag, "approve/")
	if !isApproval {
		return false
	}
	scope, _, _ := strings.Cut(rest, "/")
	name, environment := signing.SplitQualifiedName(scope)
	if isDeployment := unit != signing.ClusterUnit && unit != signing.TrustUnit && unit != signing.ReanchorUnit; name == "all" && isDeployment {
		name, _ = signing.SplitUnitName(environments, unit)
	}
	return signing.UnitName(environments, name, environment) == unit
}

// IgnoredTags returns the tags that do not count. The result is empty unless this node polls the repository.
func (s *Service) IgnoredTags() liveness.IgnoredTags {
	syncer := s.Syncer()
	if syncer == nil {
		return liveness.IgnoredTags{}
	}
	soft := syncer.Status()
	list := liveness.IgnoredTags{Omitted: soft.OmittedTags}
	for _, tag := range soft.IgnoredTags {
		list.Tags = append(list.Tags, liveness.IgnoredTag(tag))
	}
	return list
}
