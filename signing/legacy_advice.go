package signing

// legacyAdvice returns the advice for a cluster that still uses the rules before RulesChanges,
// during an upgrade. Every repair under those rules approves something, so each command names the
// commit that it approves, and the advice states what to review.
func (rv *rangeVerifier) legacyAdvice(r *Refusal) string {
	const upgrade = "Finish the upgrade of all nodes. The cluster then verifies this commit again, and `jaco status sync` shows any remaining steps.\n"
	if r.Reason == ReasonTrustPending {
		return remedy("To approve the change, review it and run this as a root signer who has not signed yet:", rv.awaits.pending(rv).Command)
	}
	if _, err := rv.signer(r.Commit); err != nil || r.Reason == ReasonMerge {
		return upgrade + remedy("To continue before that, review commit "+r.Commit.Short()+", and approve it "+rv.asRootSigner()+":",
			rv.commitCommand("Vouch for commit "+r.Commit.Short(), vouchTrailer, r.Commit.String()))
	}
	return upgrade + remedy("To continue before that, run this "+rv.asRootSigners()+"; "+rv.reanchorEffect(rv.tip)+":", reanchorCommand(rv.commit, rv.tip, 1))
}
