package signing

import (
	"fmt"
	"slices"
	"strings"
)

// adviceFor returns instructions for resolving a refusal. Each sentence is on its own line,
// followed by an indented command that can be run unchanged in a clone of the branch. The first
// suggestions only add commits and tags, because a protected branch cannot be rewritten.
func adviceFor(r *Refusal, unit string, rv *rangeVerifier) string {
	switch r.Reason {
	case ReasonUnsigned, ReasonUnknownSigner, ReasonBadSignature, ReasonExpired, ReasonRevoked, ReasonMerge:
		return rv.adviceToVouch(r)
	case ReasonRewritten:
		return rv.adviceForRewrite(r)
	case ReasonTrust:
		return rv.adviceToRestore("Put the policy back as it was") + "\nThen change trust.yaml and keys/ alone in one commit on the branch, version one higher, signed by root."
	case ReasonTrustPending:
		return remedy("Approve it, as one of those who are named, after reading it:", rv.awaits.Command) + "\n" + rv.adviceToRestore("Or take it back")
	case ReasonNoTarget:
		return remedy("Say that it is meant for this branch, as one who may approve it:", tagCommand(unit, r.Chain, 1, "Meant for "+rv.opts.Branch))
	case ReasonTampered:
		return remedy("The objects of the repository, or of the copy that was read, are damaged or forged. Where the branch is kept, run:",
			"git fsck --full")
	case ReasonTooLarge, ReasonMalformed, ReasonNoRule, ReasonFoxtrot:
	}
	return remedy("Go on from behind it, as "+rv.describeRoot()+", after looking at all that came since:", rv.commitCommand("git commit -S --allow-empty", "Go on from here", "Reanchor", rv.commit))
}

func remedy(sentence, command string) string { return sentence + "\n  " + command }

// describeRoot describes the root signers and their threshold, for use in advice.
func (rv *rangeVerifier) describeRoot() string {
	names := strings.Join(rv.trust.Root, ", ")
	if rv.trust.RootThreshold > 1 {
		return fmt.Sprintf("%d of root (%s), the others by the command that is printed then", rv.trust.RootThreshold, names)
	}
	return "root (" + names + ")"
}

// commitCommand returns a shell command that commits to the branch and pushes it. The commit has
// one trailer for each named hash.
func (rv *rangeVerifier) commitCommand(commit, message, trailer string, named ...Hash) string {
	command := fmt.Sprintf("git switch %s && git pull --ff-only && %s -m %q", rv.opts.Branch, commit, message)
	for _, id := range named {
		command += fmt.Sprintf(` --trailer "%s: %s"`, trailer, id)
	}
	return command + " && git push"
}

// maxVouched limits the number of commits that one suggested command vouches for.
const maxVouched = 50

// adviceToVouch returns advice for commits without a valid signature: vouch for them, and either
// keep or revert their changes.
func (rv *rangeVerifier) adviceToVouch(r *Refusal) string {
	bad, all := rv.unverifiedCommits(r.Commit)
	u, err := rv.planRevert(bad, all)
	if err != nil { // do not suggest reverting commits that cannot be read
		u = &revertPlan{}
	}
	if u.changesTrust { // a trust change cannot be vouched for
		return rv.adviceToRestore("Put the policy back as it was, and keep all else after reading it") + "\n" +
			remedy("Or put everything back as accepted at "+rv.commit.Short()+", without anything that came since, as "+rv.describeRoot()+":",
				rv.commitCommand(fmt.Sprintf("git restore --source=%s --staged --worktree -- . && git commit -S --allow-empty", rv.commit), "Go back to "+rv.commit.Short(), "Reanchor", rv.commit))
	}
	what := bad[0].Short()
	if len(bad) > 1 {
		what = fmt.Sprintf("%d commits", len(bad))
	}
	as := "as one of root (" + strings.Join(rv.trust.Root, ", ") + ")"
	if rv.trust.FirstParent { // the signer of a merge vouches for the merged commits
		as = "as a signer that trust.yaml lists"
	}
	keeping := remedy(fmt.Sprintf("Keep %s, %s, after reading what it changes:", what, as), rv.vouchCommand("", "Vouch for "+what, bad))
	if u.mayConflict {
		places, err := u.restorePaths()
		if err != nil || places == "" {
			return keeping
		}
		names := strings.ReplaceAll(places, " ", ", ")
		if places[0] == '.' {
			names = "everything"
		}
		restore := fmt.Sprintf("git restore --source=%s --staged --worktree -- %s", rv.commit, places)
		return keeping + "\n" + remedy(fmt.Sprintf("Or put %s back as accepted at %s, without anything that came since, %s:", names, rv.commit.Short(), as),
			rv.vouchCommand(restore, "Go back to "+rv.commit.Short(), bad))
	}
	if len(u.reverts) == 0 {
		return keeping
	}
	dropping := remedy(fmt.Sprintf("Take %s back, %s:", what, as), rv.vouchCommand("git revert --no-commit "+joinHashes(u.reverts), "Take back "+what, bad))
	if r.Reason == ReasonMerge { // probably the wrong merge button on the forge, so suggest keeping the change first
		return keeping + "\nOr t" + dropping[1:]
	}
	return dropping + "\nOr k" + keeping[1:] + "\n" + remedy("Or, where the branch may be rewritten, sign it and all that follows, as a signer that trust.yaml lists:",
		fmt.Sprintf(`git switch %[1]s && git pull --ff-only && FILTER_BRANCH_SQUELCH_WARNING=1 git filter-branch -f --commit-filter 'git commit-tree -S "$@"' %[2]s..%[1]s && git push --force-with-lease`,
			rv.opts.Branch, rv.commit))
}

// vouchCommand returns a shell command that vouches for the bad commits. If change is not empty, it
// is a command that modifies files and runs first.
func (rv *rangeVerifier) vouchCommand(change, message string, bad []Hash) string {
	if change != "" {
		change += " && "
	}
	if !rv.trust.FirstParent {
		return rv.commitCommand(change+"git commit -S --allow-empty", message, vouchTrailer, bad...)
	}
	if change != "" {
		change += fmt.Sprintf("git commit -S --allow-empty -m %q && ", message)
	}
	return fmt.Sprintf("git switch %s && git pull --ff-only && %sgit reset --keep %s && git merge -S --no-ff --no-edit ORIG_HEAD && git push",
		rv.opts.Branch, change, rv.commit)
}

// unverifiedCommits returns all commits that are not accepted yet, and those among them whose
// signatures do not count, up to maxVouched. Parents come before children. If the history cannot be
// listed, both results contain only the refused commit.
func (rv *rangeVerifier) unverifiedCommits(refused Hash) (bad, all []Hash) {
	if len(rv.ahead) == 0 {
		return []Hash{refused}, []Hash{refused}
	}
	all = rv.ahead
	if !rv.trust.FirstParent {
		tip := all[len(all)-1]
		var err error
		if all, err = rv.history.exclusiveAncestors(tip, []Hash{tip}, []Hash{rv.commit}, rv.opts.MaxStep); err != nil {
			return []Hash{refused}, []Hash{refused}
		}
	}
	for _, id := range all {
		c, err := rv.history.commit(id)
		if err != nil {
			continue
		}
		who, err := rv.trust.signature(c.Payload, c.Signature, rv.opts.Now)
		if err == nil && rv.trust.isForge(who.Signer) {
			err = rv.checkForge(c, who)
		}
		if _, is := asRefusal(err); (is || id == refused) && len(bad) < maxVouched {
			bad = append(bad, id)
		}
	}
	if !slices.Contains(bad, refused) {
		bad = []Hash{refused}
	}
	return bad, all
}

func joinHashes(ids []Hash) string {
	var texts []string
	for _, id := range ids {
		texts = append(texts, id.String())
	}
	return strings.Join(texts, " ")
}

// adviceForRewrite returns advice for a branch that no longer contains the accepted commit: merge
// that commit back in, or reanchor.
func (rv *rangeVerifier) adviceForRewrite(r *Refusal) string {
	order := remedy(fmt.Sprintf("%d of root (%s) say that it is not to come back, each having looked at what the branch has:",
		rv.trust.RootThreshold, strings.Join(rv.trust.Root, ", ")), reanchorCommand(rv.commit, r.Commit, 1))
	if bases, err := rv.history.mergeBases([]Hash{rv.commit}, r.Commit); err != nil || len(bases) == 0 {
		return order
	}
	begin := fmt.Sprintf("git switch %s && git fetch && git reset --keep ", rv.opts.Branch)
	const merge, push = " && git merge -S -s ours --no-ff --no-edit ", " && git push"
	return remedy("Accepted history only moves forward. Take it in again, and keep what the branch has now:",
		begin+"@{upstream}"+merge+rv.commit.String()+push) + "\n" +
		remedy("Or go back to what was accepted:", begin+rv.commit.String()+merge+"@{upstream}"+push) + "\nOr " + order
}

// adviceToRestore returns advice for the root signers to restore the accepted trust policy.
func (rv *rangeVerifier) adviceToRestore(what string) string {
	restore := fmt.Sprintf("git restore --source=%s --staged --worktree -- %s %s && git commit -S --allow-empty", rv.commit, trustFile, keysDir)
	return remedy(what+", as "+rv.describeRoot()+":", rv.commitCommand(restore, "Put the policy back", "Reanchor", rv.commit))
}
