package claimcheck

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// Consent returns the approvals that allow a takeover by a folder with weaker rules, such as a restore of production's
// data into staging. Only the source's signers count, and the diff that they approved must add the takeover's line.
func (t TakeOver) Consent(deployment string, need desired.Need) signing.Requirement {
	owner := t.Owner(deployment, need)
	r := signing.Requirement{Need: 1, Paths: []string{need.File}}
	for i, source := range t.sourcesOf(deployment, owner, need) {
		c := t.compare(deployment, source)
		for j, guard := range c.guards {
			both := c.trust.AlsoApproves(guard, need.File, signing.Unit{}, t.Now)
			if r.Need = max(r.Need, both.Need); i+j == 0 {
				r.Eligible = both.Eligible
			}
			r.Eligible = common(r.Eligible, both.Eligible)
		}
	}
	review := t.Reviews[deployment]
	if review.Renamed == owner { // a rename hides its lines, but the owner's own signers wrote those
		review.Signers = review.Renamers
	}
	if r.Have = common(r.Eligible, review.Signers); len(r.Have) > 0 && !t.addsLine(deployment, need) {
		r.Have = nil
	}
	return r
}

func common(names, others []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !slices.Contains(others, name) })
}

// addsLine reports whether the diff from the revision that runs shows a takeover. That is so if its line names the
// source literally, and its file did not mention the source before. If the running revision restores from that source
// already, the same rule applies to the selected backup instead.
func (t TakeOver) addsLine(deployment string, need desired.Need) bool {
	parts := strings.SplitN(need.File, "/", 3) // deployments/FOLDER/NAME
	name, w := parts[len(parts)-1], need.Written
	now, err := fs.ReadFile(signing.NewTreeFS(t.Source, t.Position.Units[deployment].Tree), name)
	if err != nil || w.Merged {
		return false
	}
	old, err := fs.ReadFile(signing.NewTreeFS(t.Source, t.Running[deployment]), name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false
	}
	lines := bytes.Split(now, []byte("\n"))
	shows := func(line int, value string) bool {
		return line >= 1 && line <= len(lines) && bytes.Contains(lines[line-1], []byte(value))
	}
	if !shows(need.Line, w.Source) || need.Into != "" && !shows(w.BackupLine, w.Backup) {
		return false
	}
	restoresSource := need.Into != "" && t.Before[deployment] != nil && slices.ContainsFunc(t.Before[deployment].Needs, func(n desired.Need) bool {
		return n.Into != "" && n.Privilege == need.Privilege && n.Field == need.Field
	})
	return !bytes.Contains(old, []byte(w.Source)) || restoresSource && !bytes.Contains(old, []byte(w.Backup))
}

// consentAdvice explains how to get the consent to a takeover. It returns "" if too few signers could give it.
func consentAdvice(r signing.Requirement) string {
	const withdraw = "; you can push a valid revision without this line, such as a revert, and then "
	switch {
	case len(r.Eligible) < r.Need:
		return ""
	case r.Need == 1:
		return withdraw + "ask " + strings.Join(r.Eligible, " or ") + " to add the line"
	}
	return fmt.Sprintf("%sadd it in a commit that is pushed together with the approvals of %d of %s", withdraw, r.Need, strings.Join(r.Eligible, ", "))
}
