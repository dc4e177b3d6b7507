package gitsync

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/desired/limit"
	"github.com/jaco-sh/jaco/signing"
)

// tagFilter selects the tags that a listed signer signed. Branch protection usually does not cover
// tags, so all other tags must have no effect except a warning.
type tagFilter struct {
	limit int // Limits.Tags
	// signatures caches the results of the last call of apply.
	signatures map[signatureKey]signatureResult
	last       *filterRun // nil if the result of the last call must not be reused
}

// filterRun holds the inputs and the result of a call of tagFilter.apply.
type filterRun struct {
	tags     []fetchedTag
	policies []TagPolicy
	result   tagSelection
}

func (r *filterRun) hasInputs(tags []fetchedTag, policies []TagPolicy) bool {
	return r != nil && slices.Equal(r.tags, tags) && slices.EqualFunc(r.policies, policies, func(a, b TagPolicy) bool { return a.Digest == b.Digest })
}

// signatureResult holds either the signer of a tag, or the reason why it has none.
type signatureResult struct {
	signer, problem string
	early           bool      // the key is not valid yet, so the result must not be reused
	createdAt       time.Time // see InvalidTag
}

type signatureKey struct {
	policy [sha256.Size]byte
	tag    signing.Hash
}

// signedTag is a tag with its signer. The signer is "" if only a policy that is not in force lists it.
type signedTag struct {
	tagRef
	signer    string
	createdAt time.Time
}

// tagGroup is a set of tags that Limits.Tags applies to.
type tagGroup struct{ prefix, signer string }

func (t signedTag) group() tagGroup {
	kind, _, _ := strings.Cut(t.name, "/")
	return tagGroup{kind + "/", t.signer}
}

// maxNewestTags limits tagSelection.newest. These tags are read again after every push.
const maxNewestTags = 100

// tagSelection is the result of a tagFilter. Its lists are sorted by name, except for newest.
type tagSelection struct {
	approvals  []signing.Hash
	newest     []signing.Hash // the last approvals, newest first
	requests   []signedTag
	ignored    []InvalidTag
	nearLimits limit.Warnings
}

// apply selects among the tags. The first policy is in force. The other policies count only for
// approval tags, because the commits that such a tag approves may also add its key.
func (f *tagFilter) apply(src signing.Source, tags []fetchedTag, policies []TagPolicy) (tagSelection, error) {
	if f.last.hasInputs(tags, policies) {
		return f.last.result, nil
	}
	f.last = nil
	var result tagSelection
	var signed []signedTag
	counts := map[tagGroup]int{}
	cached := f.signatures
	f.signatures = map[signatureKey]signatureResult{}
	for _, tag := range tags {
		found, err := f.verify(src, tag, policies, cached)
		if err != nil {
			return result, fmt.Errorf("tag %s: %w", tag.name, err)
		}
		if found.problem != "" {
			result.ignored = append(result.ignored, InvalidTag{Name: tag.name, ID: tag.id, Problem: found.problem, CreatedAt: found.createdAt})
			continue
		}
		next := signedTag{tag.tagRef, found.signer, found.createdAt}
		signed = append(signed, next)
		counts[next.group()]++
	}
	var approvals []signedTag
	for _, tag := range signed {
		switch {
		case counts[tag.group()] > f.limit:
		case tag.isRequest():
			result.requests = append(result.requests, tag)
		default:
			result.approvals, approvals = append(result.approvals, tag.id), append(approvals, tag)
		}
	}
	slices.SortStableFunc(approvals, func(a, b signedTag) int { return b.createdAt.Compare(a.createdAt) })
	for _, tag := range approvals[:min(len(approvals), maxNewestTags)] {
		result.newest = append(result.newest, tag.id)
	}
	result.nearLimits = f.warnings(counts)
	if !slices.ContainsFunc(slices.Collect(maps.Values(f.signatures)), func(s signatureResult) bool { return s.early }) {
		f.last = &filterRun{tags, policies, result}
	}
	return result, nil
}

// verify returns the value for signedTag.signer, or the reason why no policy lists the tag's signer.
func (f *tagFilter) verify(src signing.Source, tag fetchedTag, policies []TagPolicy, cached map[signatureKey]signatureResult) (signatureResult, error) {
	result := signatureResult{problem: tag.problem}
	switch {
	case tag.problem != "":
		return result, nil
	case tag.isRequest():
		policies = policies[:1]
	}
	for i, policy := range policies {
		key := signatureKey{policy.Digest, tag.id}
		var found bool
		if result, found = cached[key]; !found || result.early {
			decoded, err := readTag(src, tag.id)
			if err != nil {
				return result, err
			}
			signer, err := policy.Signer(decoded)
			if result = (signatureResult{signer: signer, createdAt: decoded.Tagger.Time}); err != nil {
				result.problem, result.early = err.Error(), errors.Is(err, signing.ErrKeyNotYetValid)
			}
		}
		if f.signatures[key] = result; result.problem == "" {
			if i > 0 {
				result.signer = ""
			}
			break
		}
	}
	return result, nil
}

func readTag(src signing.Source, id signing.Hash) (*signing.Tag, error) {
	data, err := signing.ReadObject(src, id, signing.TagObject)
	if err != nil {
		return nil, err
	}
	return signing.DecodeTag(data)
}

// warnings returns a warning for each group that is close to the limit, or above it.
func (f *tagFilter) warnings(counts map[tagGroup]int) limit.Warnings {
	var ws limit.Warnings
	byName := func(a, b tagGroup) int { return strings.Compare(a.prefix+a.signer, b.prefix+b.signer) }
	for _, g := range slices.SortedFunc(maps.Keys(counts), byName) {
		subject := "signer " + g.signer
		if g.signer == "" {
			subject = "the waiting trust.yaml"
		}
		ws.Check(limit.Limit{
			Of: "tags below " + g.prefix, Max: int64(f.limit),
			Remedy: "Above the limit, all of them are ignored. Delete the tags that the cluster has already acted on, with `git push --delete origin TAG`.",
		}, subject, int64(counts[g]))
	}
	return ws
}
