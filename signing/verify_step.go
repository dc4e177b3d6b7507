package signing

import (
	"slices"
	"strings"
	"unicode"
)

// step holds the state for verifying one mainline commit together with the side branch commits that
// it merges. All of these commits are the step's members. The accepted commit advances only after
// every member has passed verification.
type step struct {
	verifier *rangeVerifier
	commit   *Commit // the mainline commit
	surface  surface
	members  []Hash // parents before children; the mainline commit is last

	trailers  []trailerApproval
	mergeTags []*tagOffer
	commits   []SignedCommit
	trust     *Trust // the new policy, if the step changes it
	layout    layout // the layout after the step; set by evaluateUnits

	edits   []*edit                   // the commits whose changes count, with the mainline commit last
	policy  *WaitingPolicy            // the next value of Position.Policy
	forks   *forks                    // nil until needed
	sources map[sourceKey]moveSources // cache for sourcesOf
	moved   map[string][]Ground       // cache for movedKeys

	counted         []countedTag  // the tags of Options.Tags that counted as approvals
	covered         bool          // one of these tags covers a change that the unsigned mainline commit makes
	revisit         bool          // the commit is already accepted, and the step only applies new tags or completes a reanchor
	awaitedVouchers map[Hash]bool // later mainline commits that vouch for members
	vouchedRefusal  *refusalError // the original refusal of the first member that depends on a commit in awaitedVouchers
}

// maxStepPaths limits the total number of changed paths that one step tracks. Without the limit, a
// merge of a few hundred large commits would exhaust the memory of every node.
const maxStepPaths = 25 * maxUnitPaths

// load reads the mainline commit and lists the step's members.
func (s *step) load(id Hash) error {
	rv := s.verifier
	var err error
	if s.commit, err = rv.history.commit(id); err != nil {
		return err
	}
	if s.surface, err = rv.history.surface(id); err != nil {
		return err
	}
	if len(s.commit.Parents) > 1 && !rv.trust.FirstParent {
		if s.members, err = rv.history.newCommits(id, rv.opts.MaxStep-1, rv.commit); err != nil {
			return err
		}
		rv.sides[id] = s.members
		rv.signatures.check(s.members, rv.trust)
	}
	s.members = append(s.members, id)
	return nil
}

// parentsOf returns the commits that a commit's own changes are relative to. With "history:
// first-parent", the mainline commit is compared only with the accepted commit.
func (s *step) parentsOf(c *Commit) []Hash {
	if s.verifier.trust.FirstParent && c.ID == s.commit.ID {
		return []Hash{s.verifier.commit}
	}
	return c.Parents
}

// signedChanges returns the changes for which the commit's signer is responsible. With "history:
// first-parent", that includes everything that a merge brings in.
func (s *step) signedChanges(c *Commit) ([]change, error) {
	rv := s.verifier
	if rv.trust.FirstParent && len(c.Parents) > 1 {
		return rv.history.changes([]surface{s.surface, rv.surface}, same)
	}
	return rv.history.ownChanges(c)
}

// recordCommit records a verified commit and the effects of its trailers. Trailers count only if
// the parameter "own" is set, and no forge signed the commit. It is not set if a root signer vouched
// for the commit: vouching covers only the files, and the message of a squash merge combines the
// messages of many commits.
func (s *step) recordCommit(c *Commit, changes []change, who Approval, own bool) {
	trust := s.verifier.trust
	trailersCount := own && !trust.isForge(who.Signer)
	// The diff of a merge shows no trailers, so a merge cannot make them meet require_target.
	targeted := !s.verifier.rules.trailersNeedTarget || s.verifier.isMeantForBranch(c)
	trailersGrant := trailersCount && targeted && s.verifier.hasOwnMessage(c)
	if trailersGrant {
		s.trailers = append(s.trailers, trailerApprovals(c, who, maxStepApprovals-len(s.trailers))...)
	}
	proposal := trust.proposes(who.Signer) || who.Signer == ""
	if tags := mergeTags(c, s.verifier.rules.readsLists); !proposal && len(s.mergeTags)+len(tags) <= maxStepApprovals {
		s.mergeTags = append(s.mergeTags, tags...)
	}
	made := SignedCommit{
		Commit: c.ID, Signer: who.Signer, Key: who.Key,
		TrustVersion: trust.Version, Subject: showSubject(c), Paths: len(changes), Proposal: proposal,
	}
	if trailersCount {
		made.RollbackFloor = c.SetsRollbackFloor()
	}
	if made.RollbackFloor && len(trust.Environments)+len(s.verifier.environments) > 0 {
		for _, change := range changes {
			if change.area == areaDeploy {
				made.FloorChanges = append(made.FloorChanges, FileVersion{Path: change.path, Content: change.now.id, Mode: change.now.mode})
			}
		}
	}
	if trailersGrant && trust.isRoot(who.Signer) {
		made.AllowPrune, made.AllowPruneOf = allowPrune(c)
	}
	if own && targeted {
		s.recordGiveUps(c, who)
	}
	s.commits = append(s.commits, made)
}

// hasOwnMessage reports whether the commit's signer wrote its message, so that its trailers may grant
// something. A rebase or a cherry-pick signs another person's message, and keeps that commit's author
// and date. A merge copies the message of a merged tag.
func (rv *rangeVerifier) hasOwnMessage(c *Commit) bool {
	if !rv.rules.trailersNeedOwnMessage {
		return true
	}
	merge := len(c.Parents) > 1
	sameAuthor := c.Author.Email == c.Committer.Email
	sameDate := c.Author.Time.Equal(c.Committer.Time)
	return !merge && sameAuthor && sameDate
}

// maxSubject is the length in bytes at which SignedCommit.Subject is truncated.
const maxSubject = 200

// showSubject returns the commit's subject, truncated and sanitized for JSON, logs and terminals.
func showSubject(c *Commit) string {
	subject := strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return -1
		}
		return r
	}, strings.ToValidUTF8(c.Subject(), "\uFFFD"))
	if len(subject) <= maxSubject {
		return subject
	}
	return strings.ToValidUTF8(subject[:maxSubject], "") + "…"
}

// targetsBranch reports whether the commit has the trailer "Deploy-Target: <ref>" for this branch.
func (rv *rangeVerifier) targetsBranch(c *Commit) bool {
	return slices.ContainsFunc(c.Trailers("Deploy-Target"), func(ref string) bool {
		return ref == rv.opts.Branch || ref == "refs/heads/"+rv.opts.Branch
	})
}
