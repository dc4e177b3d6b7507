package signing

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// describeUnsigned describes the unsigned commits at the tip, and the approvals that their changes need.
// The receiver is the provisional state at the tip.
func (rv *rangeVerifier) describeUnsigned() *Unsigned {
	before := rv.unsigned
	dropped := make(map[Hash]bool)
	for _, c := range rv.commits[len(before.commits):] {
		dropped[c.Commit] = true
	}
	u := &Unsigned{Commits: len(dropped), Position: rv.position()}
	u.Pending = slices.DeleteFunc(rv.pending(), func(p Pending) bool { return !dropped[p.Revision] })
	names := make(map[string]unitState)
	maps.Copy(names, before.units)
	maps.Copy(names, rv.units)
	for name := range names {
		was, now := before.units[name], rv.units[name]
		approvedAtTip := len(now.changes) == 0 && now.blocked == nil
		changed := now.tree != was.tree || len(was.changes) > 0
		if approvedAtTip && changed {
			u.Pending = append(u.Pending, rv.pendingAdmission(name, before))
		}
	}
	slices.SortFunc(u.Pending, func(a, b Pending) int { return strings.Compare(a.Unit, b.Unit) })
	return u
}

// pendingAdmission describes a unit that lacks no approval at the unsigned tip, and waits only until
// the tip is accepted. An unsigned merge of approved commits and an unsigned revert have that effect.
func (rv *rangeVerifier) pendingAdmission(name string, before *rangeVerifier) Pending {
	at := rv.layout().site(name)
	at.named = at.named || before.units[name].environment != "" || before.units[name].changeList().newest().environment != ""
	p := Pending{Unit: name, Revision: rv.commit, Need: 1, Paths: []string{at.path()}, Unsigned: []Hash{rv.commit}}
	for i := range rv.trust.Signers {
		if s := &rv.trust.Signers[i]; s.Class == Person && rv.trust.usable(s, rv.opts.Now) {
			p.Eligible = append(p.Eligible, s.Name)
		}
	}
	p.Reason = fmt.Sprintf("the content needs no further approval, but commit %s is %s; needs a signature from %s",
		rv.commit.Short(), IgnoredUnsigned.describe(), strings.Join(p.Eligible, " or "))
	// With a base, the tag does not count as a new approval of all running content.
	p.Command = tagCommand(at.scope(), rv.commit, 1, fmt.Sprintf(`Approve %s" -m "%s: %s`, at.scope(), BaseTrailer, before.commit))
	return p
}
