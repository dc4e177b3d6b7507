package review

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/signing"
)

// OutcomeWith returns the result for a unit once a tag is pushed. It sets Outcome.TagProblem if the tag would
// not count after any kind of merge.
func (f *Forecast) OutcomeWith(unit, name string, tag signing.PlannedTag) Outcome {
	if err := f.prepare(); err != nil {
		return UnknownOutcome(name, err)
	}
	after := make([]*signing.Prediction, len(f.merges))
	counts, accepted := false, false
	for i, m := range f.merges {
		var err error
		if after[i], err = f.predict(m, signing.Scenario{Tags: []signing.PlannedTag{tag}}); err != nil {
			return UnknownOutcome(name, err)
		}
		// A forge never fast-forwards, and only then would a tag on the head be on the branch.
		if forgeLosesTag := unit == signing.TrustUnit && m.style == FastForward && i > 0; forgeLosesTag {
			continue
		}
		// A tag that repeats a signer's earlier tag can count in its place, so compare the numbers.
		counts = counts || after[i].Verdict.TagApprovals > f.before[i].Verdict.TagApprovals
		accepted = accepted || f.PullRequest == nil || after[i].Verdict.Refusal == nil
	}
	o := f.summarize(unit, name, after)
	without := f.outcomeOf(unit, f.merges[0], f.before[0])
	if o.State == Approved && len(o.Have) == 0 { // the verifier keeps no signers of a policy or of a removal
		who, _ := f.signerOf(unit, tag.Key, after[0])
		o.Have = slices.Compact(slices.Sorted(slices.Values(append(without.Have, who.Signer))))
		o.Have = slices.DeleteFunc(o.Have, func(signer string) bool { return signer == "" })
	}
	at := slices.IndexFunc(o.Ignored, func(ignored IgnoredTag) bool { return ignored.Tag == tag.Name })
	lacksRight := at >= 0 && o.Ignored[at].Reason == signing.IgnoredSigner
	switch {
	case counts && !lacksRight: // without the right, the tag would only admit an unsigned commit
	case !accepted:
		o.Doubt = cmp.Or(o.Doubt, "the tag may count if a signer merges the pull request in another way")
	default:
		var why signing.Ignored
		if at >= 0 {
			why = o.Ignored[at].Reason
			o.Ignored = slices.Delete(o.Ignored, at, at+1)
		}
		if o.TagProblem = f.signerProblem(unit, tag.Key, without, after[0]); o.TagProblem == "" {
			o.TagProblem = f.changeProblem(unit, name, why)
		}
	}
	return o
}

// signerOf returns the signer of a key. A new policy's own root signers also approve that policy.
func (f *Forecast) signerOf(unit, key string, p *signing.Prediction) (signing.Approval, error) {
	who, err := f.branch.Trust.KeySigner(key, f.Options.Now)
	if err == nil || unit != signing.TrustUnit {
		return who, err
	}
	if next, errNext := signing.LoadTrust(p.Source, p.Tip); errNext == nil {
		return next.KeySigner(key, f.Options.Now)
	}
	return who, err
}

// signerProblem explains why a change has no use for a key's approval, and what to do instead. It returns "" if the
// change waits for that key's signer. The parameter "without" is the outcome without the key's tag.
func (f *Forecast) signerProblem(unit, key string, without Outcome, p *signing.Prediction) string {
	who, err := f.signerOf(unit, key, p)
	mayAdd := slices.Contains(without.Eligible, who.Signer)
	switch {
	case err != nil:
		return fmt.Sprintf("your key is not valid under version %d of trust.yaml, which is in force (%v). Set user.signingkey to a key "+
			"that it lists, or ask a root signer to add this key.", f.branch.Trust.Version, err)
	case without.State == Approved || without.State == Unchanged:
		return "the change needs no further approval."
	case without.State == Refused:
		return "no approval helps. Fix the problem in a new commit."
	case !mayAdd && slices.Contains(without.Have, who.Signer):
		return "you (" + who.Signer + ") have already signed this change." + askOthers(without)
	case !mayAdd:
		return "you (" + who.Signer + ") cannot give an approval that this change lacks." + askOthers(without)
	}
	return ""
}

func askOthers(o Outcome) string {
	if len(o.Eligible) == 0 {
		return ""
	}
	return " Ask " + signing.AwaitedSigners(1, o.Eligible) + "."
}

// changeProblem explains why an eligible signer's tag does not count, and what to do instead. The verifier's reason
// may be "".
func (f *Forecast) changeProblem(unit, name string, why signing.Ignored) string {
	pr, reason := f.PullRequest, cmp.Or(why, signing.IgnoredDiffers).ForTag()
	if pr != nil && pr.Conflicts && why != signing.IgnoredOutdated {
		reason = "the pull request conflicts with " + pr.Branch
	}
	switch {
	case pr == nil:
		return reason + ". The branch may have changed, so run the review again."
	case unit == signing.TrustUnit:
		return signing.IgnoredNotOnBranch.ForTag() + ". After the merge, run: " + approveCommand(name)
	case pr.UpToDate:
		return reason + ". After the merge, run: " + approveCommand(name)
	}
	return reason + ". The pull request needs a rebase, and then a new review. Its author runs: git rebase " + pr.Branch
}

// Check returns the result for a unit of a pull request with the approvals that exist. If the unit waits, and an
// eligible signer's tag would not count either, it sets Outcome.TagProblem.
func (f *Forecast) Check(unit, name string, tag signing.PlannedTag) Outcome {
	o := f.Outcome(unit, name)
	if o.State != Waits {
		return o
	}
	for i, signer := range o.Eligible[:min(len(o.Eligible), maxTriedSigners)] {
		tag.Key = usableKey(f.branch.Trust, signer, f.Options.Now)
		with := f.OutcomeWith(unit, name, tag)
		if i == 0 || with.TagProblem == "" {
			o.TagProblem = with.TagProblem
		}
		if with.State != Approved {
			continue
		}
		if o.Need-len(o.Have) > 1 {
			o.Notes = append(o.Notes, "One tag is enough, for example by "+signer+", because the author's signature then counts too.")
		}
		break
	}
	return o
}

// maxTriedSigners limits the signers for whom Check predicts a tag. The first signer may be the author.
const maxTriedSigners = 3

// SigningKey returns the fingerprint of the key that has signed a tag, if one of the policies lists that key.
func SigningKey(tag *signing.Tag, now time.Time, policies ...*signing.Trust) (fingerprint string, err error) {
	for _, trust := range policies {
		var keys []signing.Key
		for _, s := range trust.Signers {
			keys = append(keys, s.Keys...)
		}
		var ring *signing.Keyring
		if ring, err = signing.NewKeyring(keys...); err != nil {
			return "", err
		}
		var key signing.Key
		if key, err = ring.Verify(tag.Payload, tag.Signature, now); err == nil {
			return key.Fingerprint, nil
		}
	}
	return "", err
}
