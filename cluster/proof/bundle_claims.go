package proof

import (
	"cmp"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/claimcheck"
	"github.com/jaco-sh/jaco/signing"
)

// readSignature verifies a signature over the bundle's head record. The cluster CA must have issued
// the signer's certificate, and the audit log must list the certificate's key as a node's key. The
// certificate's validity period is ignored, because bundles outlive certificates.
func (v *bundleVerifier) readSignature(body []byte) error {
	if v.head == nil {
		return v.fail("the bundle has a signature but no head record to sign")
	}
	s, err := decodeSignatureRecord(body)
	if err != nil {
		return v.fail("%v", err)
	}
	certificate, err := cluster.ParseCertificate(s.Certificate)
	if err != nil {
		return v.fail("the signer's certificate: %v", err)
	}
	if err := v.checkIssuer(certificate); err != nil {
		return v.fail("%v", err)
	}
	fingerprint := sha256.Sum256(certificate.RawSubjectPublicKeyInfo)
	node, member := v.keys[fingerprint]
	if !member {
		return v.fail("the signer's key %x belongs to no node in the audit log", fingerprint)
	}
	key, ok := certificate.PublicKey.(ed25519.PublicKey)
	if !ok || !ed25519.Verify(key, append([]byte(nodeSignaturePrefix), v.signed[:]...), s.Signature) {
		return v.fail("the bundle's signature by node %s is invalid", node)
	}
	v.report.Signatures = append(v.report.Signatures, BundleSignature{Node: node, Key: hex.EncodeToString(fingerprint[:])})
	return nil
}

// finish runs the checks that need the whole bundle.
func (v *bundleVerifier) finish() error {
	switch {
	case v.head == nil || uint64(len(v.report.Signatures)) != v.head.Signatures || v.head.Signatures == 0:
		return v.fail("the bundle ends before its signatures")
	case v.init == nil:
		return v.fail("the audit log lacks the entry that created the cluster")
	case v.init.Meta.ID != v.meta.ID || v.init.Meta.Anchor != v.meta.Anchor || string(v.init.Meta.CA) != string(v.meta.CA),
		!slices.Equal(v.init.Meta.Environments, v.meta.Environments),
		v.init.Meta.Repo.Branch != v.meta.Repo.Branch: // require_target depends on the branch
		return &VerificationError{Record: 1, What: "the bundle's cluster description does not match its audit log"}
	}
	v.report.Cluster, v.report.Name, v.report.Branch, v.report.Anchor = v.meta.ID, v.meta.Name, v.meta.Repo.Branch, v.meta.Anchor
	if v.opts.CAHash == nil {
		v.warn("the cluster CA was taken from the bundle itself: compare %s with the hash in jaco status keys, or pass --ca-hash", v.report.CA)
	}
	if v.opts.Anchor == nil {
		v.warn("the bundle is consistent, but its root of trust was not checked: pass the commit that you trust with --anchor")
	} else if *v.opts.Anchor != v.meta.Anchor {
		return &VerificationError{Record: 1, What: fmt.Sprintf("the bundle's anchor commit is %s, expected %s", v.meta.Anchor, *v.opts.Anchor)}
	}
	v.report.RootChecked = v.opts.Anchor != nil
	if err := v.verifyClaims(); err != nil {
		return err
	}
	return v.checkEnvironments()
}

// checkEnvironments compares the environments under which the claims were verified with
// BundleOptions.Environments. The environments select the rules, so they are part of the root of
// trust.
func (v *bundleVerifier) checkEnvironments() error {
	want, have := v.opts.Environments, v.report.Environments
	switch {
	case want == nil && len(have) > 0:
		v.warn("the environments (%s) were taken from the bundle itself: pass the environments that you expect with --environment", strings.Join(have, ", "))
	case want != nil && !slices.Equal(want, have) && !slices.Equal(want, v.meta.Environments):
		return &VerificationError{
			Record: 1, What: fmt.Sprintf("the bundle's environments are [%s], expected [%s]", strings.Join(have, ", "), strings.Join(want, ", ")),
		}
	}
	return nil
}

func (v *bundleVerifier) warn(format string, args ...any) {
	v.report.Warnings = append(v.report.Warnings, fmt.Sprintf(format, args...))
}

// verifyClaims verifies every claim in order, as the nodes did, and the requests between the claims.
func (v *bundleVerifier) verifyClaims() error {
	v.report.Accepted, v.report.Environments = v.meta.Anchor, v.meta.Environments
	requests := newRequestQueue(v.requests)
	defer requests.stop()
	expected := uint64(1)
	for claim, err := range v.claims.All() {
		if err == nil {
			err = v.verifyRequests(requests, claim.Entry)
		}
		if err != nil {
			return err
		}
		result, err := v.verifyNextClaim(claim, expected)
		// A failure to read an object says nothing about the claim.
		if err := cmp.Or(v.objects.Err(), err); err != nil {
			return err
		}
		if v.opts.EachClaim == nil {
			v.report.Claims = append(v.report.Claims, result)
		} else if err := v.opts.EachClaim(result); err != nil {
			return err
		}
		v.report.Accepted, v.report.Environments = v.tracks[0].at.Commit, v.tracks[0].at.Environments
		expected++
	}
	return v.verifyRequests(requests, math.MaxUint64)
}

// verifyNextClaim checks a claim's number and calls verifyClaim. The first claim is verified from
// the anchor.
func (v *bundleVerifier) verifyNextClaim(claim bundledClaim, expected uint64) (BundleClaim, error) {
	if expected == 1 {
		at, _, err := signing.Anchor(v.objects, v.meta.Anchor)
		if err != nil {
			return BundleClaim{}, claim.fail("%v", err)
		}
		at.Environments = v.meta.Environments
		v.tracks = []claimTrack{{at: at}}
	}
	if claim.Number != expected {
		return BundleClaim{}, claim.fail("found claim %d, expected claim %d", claim.Number, expected)
	}
	return v.verifyClaim(claim)
}

func (c *bundledClaim) fail(format string, args ...any) error {
	return &VerificationError{Record: c.Record, Entry: c.Entry, What: fmt.Sprintf(format, args...)}
}

// verifyClaim verifies one claim and updates v.tracks. An invalid claim is normally an error. If the
// audit log shows that a node refused the claim too, verifyClaim only warns. A valid claim is always
// followed, whatever the nodes reported.
func (v *bundleVerifier) verifyClaim(claim bundledClaim) (BundleClaim, error) {
	reported := BundleClaim{
		Number: claim.Number, Index: claim.Index, Entry: claim.Entry, Time: claim.Time, Commit: claim.Commit,
		Tags: v.tagsOf(claim.Claim), TimeDisputed: v.timingReport(claim.Claim),
	}
	said, refused := v.refusedBy[claim.Commit.String()]
	results := v.checkTracks(claim.Claim, reported.TimeDisputed != "")
	valid := slices.IndexFunc(results, trackResult.isValid)
	for i := 0; valid < 0 && i < len(v.tracks); i++ {
		verdict, untrusted := v.checkFromReanchor(v.tracks[i].at, v.tracks[i].dated(claim.Claim), results[i].problem)
		if untrusted != "" {
			return reported, claim.fail("claim %d: %s", claim.Number, untrusted)
		}
		if verdict != nil {
			results[i], valid, reported.Reanchored = trackResult{verdict: verdict}, i, true
		}
	}
	switch problem := results[0].problem; {
	case valid < 0 && !refused:
		return reported, claim.fail("claim %d of commit %s: %s", claim.Number, claim.Commit, problem)
	case valid < 0:
		reported.Refused = problem
		v.warn("claim %d of commit %s is invalid (%s), and the nodes refused it (%s)", claim.Number, claim.Commit.Short(), problem, said)
	default:
		if valid > 0 {
			v.warn("claim %d continues from commit %s, without the claims whose time a node disputed. With them it is invalid (%s)",
				claim.Number, v.tracks[valid].at.Commit.Short(), problem)
		}
		if reported.TimeDisputed != "" {
			v.warn("claim %d of commit %s is valid at its stated time, but that time is disputed by %s", claim.Number, claim.Commit.Short(), reported.TimeDisputed)
		}
		reported.setVerdict(v.tracks[valid].at, results[valid].verdict)
		reported.setTagSigners(v.objects, v.tracks[valid].at, results[valid].verdict)
	}
	v.tracks = advanceTracks(v.tracks, results, claim.Claim, reported.TimeDisputed != "", refused)
	return reported, nil
}

// setVerdict describes a claim that is valid from the given position.
func (c *BundleClaim) setVerdict(from signing.Position, verdict *signing.Verdict) {
	var signers cluster.NameSet
	for _, commit := range verdict.Commits {
		if commit.Signer != "" {
			signers.Add(commit.Signer)
		}
	}
	signers.Join() // called only to sort signers
	c.Commits, c.Signers, c.Reapproved = len(verdict.Commits), signers, verdict.Reapproved
	c.Promotions = verdict.Position.PromotedSince(from)
	c.Reanchored = c.Reanchored || verdict.Reanchored != nil
}

// setTagSigners names the signer of each tag that counted. The name comes from the first policy that lists the
// key, among those in force during the claim. For example, bob may have approved the policy that removes him.
func (c *BundleClaim) setTagSigners(objects signing.Source, from signing.Position, verdict *signing.Verdict) {
	if len(verdict.Tags) == 0 {
		return
	}
	for _, commit := range slices.Concat([]signing.Hash{from.PolicyCommit()}, verdict.Policies, []signing.Hash{verdict.Position.PolicyCommit()}) {
		trust, err := signing.LoadTrust(objects, commit)
		if err != nil {
			continue // the caller reports a failure to read an object
		}
		for i := range c.Tags {
			if tag := &c.Tags[i]; tag.Signer == "" && slices.Contains(verdict.Tags, tag.ID) {
				tag.Signer = tagSigner(objects, trust, tag.ID, c.Time)
			}
		}
	}
}

// tagSigner returns the name under which a policy lists the signer of a tag, or "".
func tagSigner(objects signing.Source, trust *signing.Trust, id signing.Hash, now time.Time) string {
	tag, err := readTag(objects, id)
	if err != nil {
		return ""
	}
	signer, err := trust.TagSigner(tag, now)
	if err != nil {
		return ""
	}
	return signer
}

func readTag(objects signing.Source, id signing.Hash) (*signing.Tag, error) {
	data, err := signing.ReadObject(objects, id, signing.TagObject)
	if err != nil {
		return nil, err
	}
	return signing.DecodeTag(data)
}

// tagsOf returns the ids and names of a claim's approval tags.
func (v *bundleVerifier) tagsOf(claim cluster.Claim) []BundleTag {
	tags := []BundleTag{}
	for _, id := range claim.Tags {
		tag := BundleTag{ID: id}
		if decoded, err := readTag(v.objects, id); err == nil {
			tag.Name = decoded.Name
		}
		tags = append(tags, tag)
	}
	return tags
}

// claimKey identifies the claim that an event is about.
type claimKey struct {
	commit signing.Hash
	number uint64
}

// recordRefusal records that a node refused a claim, or withdrew its refusal of the claim's timestamp.
func (v *bundleVerifier) recordRefusal(event cluster.Event) {
	key := claimKey{event.Revision, event.Timing.Claim}
	if event.Timing.Timely {
		delete(v.untimely[key], event.Node)
		return
	}
	v.refusedBy[event.Revision.String()] = cluster.WithReason(event.Node, event.Message)
	if event.Timing.Claim != 0 {
		if v.untimely[key] == nil {
			v.untimely[key] = map[string]string{}
		}
		v.untimely[key][event.Node] = event.Timing.Detail
	}
}

// timingReport returns the name and the explanation of a node that refused the claim's timestamp, or
// "" if no node did. The report cannot be verified, and any node can write one.
func (v *bundleVerifier) timingReport(claim cluster.Claim) string {
	details := v.untimely[claimKey{claim.Commit, claim.Number}]
	if len(details) == 0 {
		return ""
	}
	node := slices.Min(slices.Collect(maps.Keys(details)))
	return cluster.WithReason(node, details[node])
}

// checkClaim verifies one claim, starting from the last verified commit (at). It returns the
// verdict, or a description of the problem.
func (v *bundleVerifier) checkClaim(at signing.Position, claim cluster.Claim) (*signing.Verdict, string) {
	options := cluster.VerifyOptions(claim.Rules, claim.Time, v.meta.Repo.Branch, claim.Tags)
	options.ClusterID = v.meta.ID
	verdict, err := signing.Verify(v.objects, at, claim.Commit, options)
	switch {
	case err != nil:
		return nil, err.Error()
	case verdict.Refusal != nil:
		return nil, fmt.Sprintf("%s: commit %s: %s", verdict.Refusal.Reason, verdict.Refusal.Commit, verdict.Refusal.Detail)
	case verdict.Position.Commit != claim.Commit:
		return nil, fmt.Sprintf("the history verifies only up to commit %s", verdict.Position.Commit)
	}
	guard, err := claimcheck.PruneGuard(v.objects, at, verdict, options)
	if err != nil {
		return nil, err.Error()
	}
	if guard != nil {
		return nil, fmt.Sprintf("%s: %s", guard.Reason, guard.Detail)
	}
	content, err := cluster.ReadContent(v.objects, verdict.Position, claim.Rules, v.content)
	if err != nil {
		return nil, err.Error()
	}
	v.content = content
	if content.Digest != claim.Digest {
		return nil, fmt.Sprintf("the commit's files have the digest %x, but the claim has %x", content.Digest, claim.Digest)
	}
	return verdict, ""
}
