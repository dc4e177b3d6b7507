package images

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/desired"
)

// checkSigners returns an error unless each tag in a target's file comes from a commit whose signature alone approves
// that file. The newest change of the file must be such a commit too.
func checkSigners(source *snapshot, t Target, now time.Time) error {
	text, err := source.text(t)
	if err != nil {
		return err
	}
	return checkSignersOf(source, t, slices.Sorted(maps.Keys(desired.ImageTags(text))), now)
}

// checkSignersOf is like checkSigners for some of the file's variables.
func checkSignersOf(source *snapshot, t Target, variables []string, now time.Time) error {
	open := slices.Clone(variables) // the variables whose commit has not been found yet
	for from, isNewest := source, true; isNewest || len(open) > 0; isNewest = false {
		change, err := readLastChange(from, t)
		if err != nil {
			return err
		}
		written := slices.DeleteFunc(slices.Clone(open), func(variable string) bool { return !change.writes(variable) })
		if isNewest || len(written) > 0 {
			if err := checkSigner(change.after, t, now); err != nil {
				return err
			}
			if err := checkChosenBySigner(change.after, source, t, written); err != nil {
				return err
			}
		}
		open = slices.DeleteFunc(open, change.writes)
		from = change.before
	}
	return nil
}

// checkSigner returns an error unless a commit's signature alone approves a target's file.
func checkSigner(s *snapshot, t Target, now time.Time) error {
	if s.trust == nil || s.isPolicyUnverified {
		return fmt.Errorf("the trust policy of commit %s is not verified", s.commit.ID.Short())
	}
	by, err := s.trust.SignerOf(s.commit, now)
	if err != nil {
		return fmt.Errorf("commit %s changed them: %w", s.commit.ID.Short(), err)
	}
	if !s.trust.In(t.Environment).ApprovesAlone(by.Signer, t.file(), now) {
		return fmt.Errorf("commit %s changed them, and the signature of %s is not enough", s.commit.ID.Short(), by.Signer)
	}
	return nil
}

// checkChosenBySigner returns an error if the tags that a commit wrote may depend on an unapproved change. For example, a
// polling bot adds a digest to any tag that it finds, and looks that digest up under any image name that it finds.
func checkChosenBySigner(change, source *snapshot, t Target, variables []string) error {
	then, err := change.variables(t)
	if err != nil {
		return err
	}
	now, err := source.variables(t)
	if err != nil {
		return err
	}
	for _, image := range now {
		wasSet := slices.ContainsFunc(then, func(u desired.ImageUpdate) bool {
			isPolled := u.Chooser == desired.ChosenByPolling && !change.isPreview(t) // a preview inherits such tags
			return u.Variable == image.Variable && u.Image == image.Image && !isPolled
		})
		if slices.Contains(variables, image.Variable) && !wasSet {
			return fmt.Errorf("commit %s changed %s, but not with --set for the image %s", change.commit.ID.Short(), image.Variable, image.Image)
		}
	}
	return nil
}

// fileChange is a commit that changed a target's file.
type fileChange struct {
	after, before    *snapshot // before is nil for the first commit
	newText, oldText string
}

// readLastChange returns the newest change of a target's file, at or before a commit.
func readLastChange(from *snapshot, t Target) (c fileChange, err error) {
	commit, err := lastChange(from.src, from.commit, t.file())
	if err != nil {
		return c, err
	}
	if commit == nil {
		return c, fmt.Errorf("commit %s has no file %s", from.commit.ID.Short(), t.file())
	}
	if c.after, err = from.at(commit.ID); err != nil {
		return c, err
	}
	if c.newText, err = c.after.text(t); err != nil || len(commit.Parents) == 0 {
		return c, err
	}
	if c.before, err = from.at(commit.Parents[0]); err != nil {
		return c, err
	}
	c.oldText, err = c.before.text(t)
	return c, err
}

// writes reports whether the commit changed a variable's tag or order number.
func (c fileChange) writes(variable string) bool {
	return desired.ImageTags(c.oldText)[variable] != desired.ImageTags(c.newText)[variable] ||
		readOrders(c.oldText)[variable] != readOrders(c.newText)[variable]
}
