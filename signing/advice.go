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
	case ReasonUnsigned, ReasonUnknownSigner, ReasonBadSignature, ReasonExpired, ReasonRevoked:
		return rv.adviceToVouch(r)
	case ReasonMerge:
		return rv.adviceToVouch(r) + "\n" + adviceToPropose
	case ReasonRewritten:
		return rv.adviceForRewrite(r)
	case ReasonTrust:
		return rv.adviceToRestore("To restore the accepted trust policy") +
			"\nThen push the change again as one commit that changes only trust.yaml and keys/, increases the version by one, and is signed by a root signer."
	case ReasonTrustPending:
		return remedy("To approve the change, review it and run this as a root signer who has not signed yet:", rv.awaits.Command) + "\n" +
			rv.adviceToRestore("To restore the accepted trust policy instead")
	case ReasonNoTarget:
		return remedy("To confirm that the change is meant for this branch, run this as a signer who may approve it:",
			tagCommand(unit, r.Chain, 1, "Meant for "+rv.opts.Branch))
	case ReasonTampered:
		return remedy("The repository, or this copy of it, contains corrupt or forged objects. To check it, run this on the git server:",
			"git fsck --full")
	case ReasonTooLarge, ReasonMalformed, ReasonNoRule, ReasonFoxtrot:
	}
	return remedy("To skip the refused commit and accept the branch as it is now, review all changes since "+rv.commit.Short()+" and run this "+rv.asRootSigners()+":",
		rv.commitCommand("git commit -S --allow-empty", "Accept the current state of the branch", "Reanchor", rv.commit))
}

// adviceToPropose follows the advice for a forge's commit that is not a clean merge.
const adviceToPropose = "Afterwards, a root signer can add `commits: propose` to the forge's entry in trust.yaml. " +
	"The forge's later commits then wait for approval, and do not delay other deployments."

func remedy(sentence, command string) string { return sentence + "\n  " + command }

// asRootSigner returns the phrase "as a root signer (NAMES)", for advice on a command that one root
// signer must run.
func (rv *rangeVerifier) asRootSigner() string {
	return "as a root signer (" + strings.Join(rv.trust.Root, ", ") + ")"
}

// asRootSigners is like asRootSigner, for a command that needs as many signatures as the root
// threshold. If the threshold is above one, the phrase also states the number.
func (rv *rangeVerifier) asRootSigners() string {
	if rv.trust.RootThreshold > 1 {
		return fmt.Sprintf("%s; %d must sign, and `jaco status sync` then prints the command for the next signer", rv.asRootSigner(), rv.trust.RootThreshold)
	}
	return rv.asRootSigner()
}

// commitCommand returns a shell command that commits to the branch and pushes the commit. The
// commit has one trailer for each hash in the list "named".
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
		return rv.adviceToRestore("To restore the accepted trust policy and keep all other changes after reviewing them") + "\n" +
			remedy("To discard all changes since the accepted commit "+rv.commit.Short()+", run this "+rv.asRootSigners()+":",
				rv.commitCommand(fmt.Sprintf("git restore --source=%s --staged --worktree -- . && git commit -S --allow-empty", rv.commit), "Restore the state of "+rv.commit.Short(), "Reanchor", rv.commit))
	}
	what := "commit " + bad[0].Short()
	if len(bad) > 1 {
		what = fmt.Sprintf("%d commits", len(bad))
	}
	as := rv.asRootSigner()
	if rv.trust.FirstParent { // the signer of a merge vouches for the merged commits
		as = "as a signer listed in trust.yaml"
	}
	keeping := remedy(fmt.Sprintf("To keep %s, review the changes and run this %s:", what, as), rv.vouchCommand("", "Vouch for "+what, bad))
	if u.mayConflict {
		places, err := u.restorePaths()
		if err != nil || places == "" {
			return keeping
		}
		names := strings.ReplaceAll(places, " ", ", ")
		if places[0] == '.' {
			names = "all files"
		}
		restore := fmt.Sprintf("git restore --source=%s --staged --worktree -- %s", rv.commit, places)
		return keeping + "\n" + remedy(fmt.Sprintf("To discard the changes to %s since the accepted commit %s, run this %s:", names, rv.commit.Short(), as),
			rv.vouchCommand(restore, "Restore the state of "+rv.commit.Short(), bad))
	}
	if len(u.reverts) == 0 {
		return keeping
	}
	dropping := remedy(fmt.Sprintf("To revert %s, run this %s:", what, as), rv.vouchCommand("git revert --no-commit "+joinHashes(u.reverts), "Revert "+what, bad))
	if r.Reason == ReasonMerge { // probably the wrong merge button on the forge, so suggest keeping the change first
		return keeping + "\n" + dropping
	}
	return dropping + "\n" + keeping + "\n" + remedy("To re-sign all new commits, if the branch allows force pushes, run this as a signer listed in trust.yaml:",
		fmt.Sprintf(`git switch %[1]s && git pull --ff-only && FILTER_BRANCH_SQUELCH_WARNING=1 git filter-branch -f --commit-filter 'git commit-tree -S "$@"' %[2]s..%[1]s && git push --force-with-lease`,
			rv.opts.Branch, rv.commit))
}

// vouchCommand returns a shell command that vouches for the bad commits. The parameter "change" is
// an optional shell command that modifies files first.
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

// unverifiedCommits lists the commits that are not accepted yet, parents before children. The
// result "all" holds every such commit. The result "bad" holds up to maxVouched commits whose
// signatures do not count, such as an unsigned commit or a forge's commit that is not a clean
// merge. It always includes the refused commit. If the history cannot be listed, both results
// contain only the refused commit.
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
		if err == nil && rv.trust.isForge(who.Signer) && !rv.trust.proposes(who.Signer) {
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

// adviceForRewrite returns advice for a branch that no longer contains the accepted commit. The
// operator can merge that commit back in, or accept the rewritten history (a reanchor).
func (rv *rangeVerifier) adviceForRewrite(r *Refusal) string {
	order := remedy("To accept the rewritten history, review the branch and run this "+rv.asRootSigners()+":", reanchorCommand(rv.commit, r.Commit, 1))
	if bases, err := rv.history.mergeBases([]Hash{rv.commit}, r.Commit); err != nil || len(bases) == 0 {
		return order
	}
	begin := fmt.Sprintf("git switch %s && git fetch && git reset --keep ", rv.opts.Branch)
	const merge, push = " && git merge -S -s ours --no-ff --no-edit ", " && git push"
	return remedy("To merge the accepted commit into the branch again and keep the branch's current files, run:",
		begin+"@{upstream}"+merge+rv.commit.String()+push) + "\n" +
		remedy("To discard the rewrite and return to the accepted files, run:", begin+rv.commit.String()+merge+"@{upstream}"+push) + "\n" + order
}

// adviceToRestore returns advice for the root signers to restore the accepted trust policy.
func (rv *rangeVerifier) adviceToRestore(goal string) string {
	restore := fmt.Sprintf("git restore --source=%s --staged --worktree -- %s %s && git commit -S --allow-empty", rv.commit, trustFile, keysDir)
	return remedy(goal+", run this "+rv.asRootSigners()+":", rv.commitCommand(restore, "Restore the trust policy", "Reanchor", rv.commit))
}
