package reposync

import (
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/gitsync"
	"github.com/jaco-sh/jaco/signing"
)

// IgnoredTags implements gitsync.Judge.
func (j Evaluator) IgnoredTags(
	src signing.Source, tip signing.Hash, e *gitsync.Evaluation, signed []signing.Hash, invalid []gitsync.InvalidTag,
) ([]gitsync.IgnoredTag, error) {
	record := j.Verifier.Record()
	waiting := record.Pending
	if e.Unsigned != nil {
		waiting = slices.Concat(e.Unsigned.Pending, waiting)
	}
	if e.WaitsFor != nil {
		waiting = slices.Concat(waiting, []signing.Pending{*e.WaitsFor})
	}
	var ignored []gitsync.IgnoredTag
	seen := map[string]bool{}
	for _, change := range waiting {
		if seen[change.Unit] {
			continue
		}
		seen[change.Unit] = true
		for _, tag := range invalid {
			if namesUnit(tag.Name, change.Unit, record.Position.Environments) && !predatesChange(tag, change, record.Position) {
				ignored = append(ignored, tag.Ignored(change.Unit))
			}
		}
	}
	return ignored, nil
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

// predatesChange reports whether a tag belongs to an earlier change of the unit, as the used approvals of a
// former signer do. It reads no commits, because anyone can push such a tag.
func predatesChange(tag gitsync.InvalidTag, change signing.Pending, position signing.Position) bool {
	if tag.CreatedAt.IsZero() || tag.Commit == change.Revision {
		return false
	}
	approvedAt := position.Units[change.Unit].At
	return approvedAt.IsZero() || !tag.CreatedAt.After(approvedAt)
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
