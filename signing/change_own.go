package signing

import (
	"bytes"
	"slices"
	"unicode"

	"github.com/jaco-sh/jaco/signing/linemerge"
)

// A diff hides the lines of a file that is moved, or that starts to apply to an environment. This file finds the
// cases in which no hidden line can be someone else's, so that a signer does not wait for their own approval.

// maxMovePairs limits the pairs of an added and a removed file that hidesOthersLines compares.
const maxMovePairs = 10_000

// approvedOnlyBy reports whether the unit runs, and no other signer has had a part in any of its approved revisions.
func (u unitState) approvedOnlyBy(signer string) bool {
	approvals := slices.Clone(u.signers)
	for _, g := range u.grounds {
		approvals = append(approvals, g.Approvals...)
	}
	return slices.Equal(signerNames(approvals), []string{signer})
}

// removedFile is a file that an edit removes from a unit.
type removedFile struct {
	change
	// own is set if only the edit's signer has ever approved the unit.
	own bool
}

// hidesOthersLines reports whether an added file shares a line with a removed file that is not the signer's own, and
// whose approvals may not be enough for the new path.
func hidesOthersLines(m *contentMerger, added []change, removed []removedFile, suffices func(from, to string) bool) (bool, error) {
	if len(added)*len(removed) > maxMovePairs {
		return true, nil
	}
	for _, to := range added {
		var lines map[string]bool
		for _, from := range removed {
			if from.own || suffices(from.path, to.path) {
				continue
			}
			if lines == nil {
				text, err := m.text(to.now.id)
				if err != nil {
					return true, sourceErrorOf(err)
				}
				lines = wordLines(text)
			}
			text, err := m.text(from.was.id)
			if m.budget -= linemerge.Budget(len(text)); err != nil || m.budget < 0 {
				return true, sourceErrorOf(err)
			}
			for line := range bytes.Lines(text) {
				if lines[string(bytes.TrimSpace(line))] {
					return true, nil
				}
			}
		}
	}
	return false, nil
}

// wordLines returns the lines that have a letter or a digit, without their indentation.
func wordLines(text []byte) map[string]bool {
	lines := make(map[string]bool)
	for line := range bytes.Lines(text) {
		if bytes.ContainsFunc(line, func(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) }) {
			lines[string(bytes.TrimSpace(line))] = true
		}
	}
	return lines
}

// sharesOwnFiles reports whether a commit's signer alone has approved the shared files of a unit's folder, for any
// environment of the cluster.
func (rv *rangeVerifier) sharesOwnFiles(e *edit, at site) (bool, error) {
	if len(e.commit.Parents) != 1 || at.unit == ClusterUnit {
		return false, nil
	}
	for _, environment := range rv.environments {
		name := UnitName(rv.environments, at.folder, environment)
		other := rv.units[name]
		if !other.approvedOnlyBy(e.who.Signer) {
			continue
		}
		content, err := unitReader{history: rv.history, site: rv.layout().site(name)}.contentAt(e.commit.Parents[0])
		if err != nil || content == other.changeList().approved {
			return err == nil, err
		}
	}
	return false, nil
}
