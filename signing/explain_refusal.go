package signing

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// adviceFor returns instructions for resolving a refusal. Each sentence is on its own line,
// followed by an indented command that can be run unchanged in a clone of the branch. The commands
// only add commits and tags, because a protected branch cannot be rewritten. No command approves
// a change. The commands will be verified under the newest rules, so the advice is the same for all rules.
func (rv *rangeVerifier) adviceFor(r *Refusal) string {
	switch r.Reason {
	case ReasonUnsigned, ReasonUnknownSigner, ReasonBadSignature, ReasonExpired, ReasonRevoked, ReasonMerge:
		return remedy("To continue past all commits without a valid signature, run this "+rv.asRootSigner()+". It approves nothing: "+
			"the deployments that those commits change then wait until you approve or reject the changes:",
			rv.commitCommand("Continue past unsigned commits", admitTrailer, "true")) + "\n" + adviceToWait
	case ReasonRewritten:
		return rv.adviceForRewrite(r)
	case ReasonTampered:
		return remedy("The repository, or this copy of it, contains corrupt or forged objects. To check it, run this on the git server:",
			"git fsck --full")
	case ReasonTooLarge, ReasonMalformed, ReasonTrust, ReasonTrustPending, ReasonNoTarget, ReasonNoRule, ReasonFoxtrot:
	}
	return remedy("To skip all commits since "+rv.commit.Short()+", run this "+rv.asRootSigners()+"; "+rv.reanchorEffect(rv.tip)+":",
		rv.commitCommand("Continue from here", "Reanchor", rv.commit.String()))
}

// adviceToWait follows the advice for a commit without a valid signature.
const adviceToWait = "With `unsigned_commits: wait` in trust.yaml, such commits delay only the deployments that they change."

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

// commitCommand returns a shell command that pushes an empty commit with a trailer. The option
// --only keeps staged files out of the commit, and "git diff" stops the command if it would also
// push local commits.
func (rv *rangeVerifier) commitCommand(message, trailer, value string) string {
	return fmt.Sprintf(`git switch %s && git pull --ff-only && git diff --exit-code --stat @{upstream} HEAD && `+
		`git commit -S --allow-empty --only -m %q --trailer "%s: %s" && git push`,
		rv.opts.Branch, message, trailer, value)
}

// adviceForRewrite returns advice for a branch that no longer contains the accepted commit. The
// operator can return to that commit's files, or accept the rewritten history (a reanchor).
func (rv *rangeVerifier) adviceForRewrite(r *Refusal) string {
	order := remedy("To accept the rewritten history, run this "+rv.asRootSigners()+"; "+rv.reanchorEffect(r.Commit)+":", reanchorCommand(rv.commit, r.Commit, 1))
	if bases, err := rv.history.mergeBases([]Hash{rv.commit}, r.Commit); err != nil || len(bases) == 0 {
		return order
	}
	// The command leaves the clone's own branch and files alone. It names the rewritten head, so that the
	// push fails if the branch has moved since. Otherwise it would revert the newer commits.
	return remedy("To discard the rewrite and return to the accepted files, run this in a clone that has commit "+rv.commit.Short()+":",
		fmt.Sprintf(`git fetch origin && merge=$(git commit-tree -S -p %[1]s -p %[3]s -m "Discard the rewrite" %[1]s:) && git push origin "$merge":refs/heads/%[2]s`,
			rv.commit, rv.opts.Branch, r.Commit)) + "\n" + order
}

// reanchorEffect states what a reanchor to a commit does with the units that differ there.
func (rv *rangeVerifier) reanchorEffect(target Hash) string {
	units := rv.differingUnits(target)
	if units == "none" {
		return "this approves nothing"
	}
	return "this approves nothing, and these will wait for approval: " + units
}

// differingUnits lists the units whose content in a commit is not approved.
func (rv *rangeVerifier) differingUnits(commit Hash) string {
	const unknown = "all files that differ"
	accepted, errAccepted := rv.history.commit(rv.commit)
	c, err := rv.history.commit(commit)
	if err != nil || errAccepted != nil {
		return unknown
	}
	opts := rv.opts
	opts.Images = nil // the files are not approved, so do not read them
	review, err := rv.trust.ReviewAt(rv.history.computed.Over(rv.history.src), accepted.Tree, c.Tree, rv.position(), opts)
	if err != nil {
		return unknown
	}
	var names []string
	for _, u := range review.Units[:min(len(review.Units), maxNamedUnits)] {
		names = append(names, u.Scope)
	}
	if more := len(review.Units) - len(names); more > 0 {
		names = append(names, fmt.Sprintf("and %d more", more))
	}
	return joinOrNone(names)
}

// maxNamedUnits limits the units that one piece of advice lists.
const maxNamedUnits = 30

// pending describes the signatures that the reanchor still needs.
func (to *reanchorTarget) pending(rv *rangeVerifier) *Pending {
	p := &Pending{
		Unit: ReanchorUnit, Revision: to.commit, Have: slices.Sorted(maps.Keys(to.signers)), Need: rv.trust.RootThreshold,
	}
	for _, name := range rv.trust.forRootSigners().usableRoot(rv.opts.Now) {
		if _, signed := to.signers[name]; !signed {
			p.Eligible = append(p.Eligible, name)
		}
	}
	p.Reason = fmt.Sprintf("the request to continue from commit %s (a reanchor) has %s from root signers; signed by: %s; can still sign: %s",
		to.commit.Short(), countText(len(to.signers), p.Need), joinOrNone(p.Have), joinOrNone(p.Eligible))
	p.Reason += "; " + rv.reanchorEffect(to.commit)
	p.Command = reanchorCommand(rv.commit, to.commit, len(to.signers)+1)
	return p
}

// reanchorCommand returns the shell command with which a root signer orders a reanchor.
func reanchorCommand(from, to Hash, n int) string {
	return tagCommand(ReanchorUnit, to, n, "Reanchor: "+from.String())
}
