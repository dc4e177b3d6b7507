package signing

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// String explains the rejection.
func (r RejectedTag) String() string {
	var why string
	switch r.Cause {
	case RejectedMalformed:
		why = "the receipt is malformed or of an unknown version; copy it without changes"
	case RejectedSignature:
		why = "the receipt's signature or certificate is invalid"
	case RejectedCA:
		why = fmt.Sprintf("clusters in trust.yaml does not list the CA %s for the receipt's cluster and environment", r.Detail)
	case RejectedFolder:
		why = "the receipt is for the deployment " + r.Detail
	case RejectedEnvironment:
		why = "the receipt is for the environment " + r.Detail
	case RejectedFuture:
		why = fmt.Sprintf("the receipt is dated in the future (%s); check the clocks", r.Detail)
	case RejectedFiles:
		why = fmt.Sprintf("the receipt is for other shared files (revision %s)", r.Detail)
	case RejectedImage:
		why = fmt.Sprintf("the receipt has another image digest for service %s; copy the digests with `jaco bootstrap images --promote`", r.Detail)
	case RejectedNotRun:
		why = fmt.Sprintf("the receipt does not show that service %s ran", r.Detail)
	case RejectedShort:
		why = fmt.Sprintf("the receipt is too short: it covers only %s", r.Detail)
	case RejectedNotRoot:
		why = fmt.Sprintf("%s is not a root signer and cannot override verified_in", r.Detail)
	case RejectedNoReason:
		why = "the trailer " + OverrideTrailer + " needs a reason"
	}
	return fmt.Sprintf("tag %s: %s", r.Name, why)
}

// describePromotion adds an unmet verified_in requirement to the description of a pending unit. The
// name is the unit's name in tags, such as "shop@prod".
func (t *Trust) describePromotion(p *Pending, name string, state unitState, now time.Time) {
	promoting := state.promoting
	need := promoting.missing()[0]
	folder, _ := SplitQualifiedName(name)
	reasons := []string{fmt.Sprintf("needs a receipt that the same files and images ran healthy in %s for %s", need.Environment, need.For)}
	lacksApprovals := len(p.Paths) > 0
	if lacksApprovals {
		reasons = slices.Insert(reasons, 0, p.Reason)
	} else {
		t.listPromoters(p, state.vouched, now)
	}
	for _, rejected := range promoting.Rejected {
		reasons = append(reasons, rejected.String())
	}
	if n := len(promoting.Overrides); n > 0 {
		reasons = append(reasons, fmt.Sprintf("%d of %d root signers have signed an override", n, t.RootThreshold))
	}
	switch {
	case promoting.Unreadable:
		reasons = append(reasons, "no receipt can match, because the files are invalid: check them with `jaco status plan`")
	case promoting.Unpinned != "":
		reasons = append(reasons, fmt.Sprintf("no receipt can match, because the image of service %s is not pinned by digest: "+
			"write it as NAME:TAG@sha256:…, or run `jaco bootstrap images --promote`", promoting.Unpinned))
	case len(p.Eligible) > 0:
		reasons = append(reasons, fmt.Sprintf("%s can add the receipt, with jaco connected to a cluster that runs %s",
			strings.Join(p.Eligible, " or "), need.Environment))
		tag := fmt.Sprintf("%s%s/%s-%d-%s", approvePrefix, name, p.Revision.Short(), len(p.Have)+1, promoting.attempt())
		p.Command = fmt.Sprintf(`receipt=$(jaco status %s --receipt --healthy-for %[5]s) && git fetch origin && git tag -s -m "Promote %[2]s" -m "$receipt" %s %s && `+
			`git push origin refs/tags/%[3]s`,
			QualifiedName(folder, need.Environment), name, tag, p.Revision, need.For)
	}
	p.Reason = strings.Join(reasons, "; ")
}

// listPromoters fills in p for a change that has all its approvals, and lacks only a receipt.
func (t *Trust) listPromoters(p *Pending, vouched map[string]vouch, now time.Time) {
	have, eligible := make(map[string]bool), make(map[string]bool)
	for path, v := range vouched {
		signers := signerNames(t.validApprovals(path, v.signers))
		p.Need = max(p.Need, rightsTo(t, path).needed(signers))
		for _, name := range signers {
			have[name] = true
		}
		for _, name := range t.approvers(path, now) {
			eligible[name] = true
		}
		for _, name := range rightsTo(t, path).usableBots(now) {
			eligible[name] = true
		}
	}
	p.Have, p.Eligible = slices.Sorted(maps.Keys(have)), slices.Sorted(maps.Keys(eligible))
}

// attempt returns a suffix for the name of the next tag. The suffix changes whenever a tag is
// counted or rejected, so that the suggested name is unused.
func (p *PendingPromotion) attempt() string {
	sum := sha256.New()
	for _, r := range p.Rejected {
		sum.Write(r.ID[:])
	}
	for _, r := range p.Receipts {
		sum.Write(r.By.Commit[:])
	}
	return fmt.Sprintf("%x", sum.Sum(nil)[:3])
}
