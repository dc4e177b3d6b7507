package approvals

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/signing"
)

// node calls package signing as a cluster does, and passes the results to the oracle.
type node struct {
	*oracle
	position []byte // as JSON
	pending  []signing.Pending
}

func newNode(r *repository) *node {
	n := &node{oracle: newOracle(r)}
	position, _, err := signing.Anchor(r.objects, r.commits[0].id)
	if err == nil {
		position.Environments = r.policy.environments
		n.position, err = json.Marshal(position)
	}
	if err != nil {
		n.reportf(badVerdict, "pin the anchor: %v", err)
	}
	return n
}

func (n *node) options(tags []signing.Hash, allTags bool) signing.Options {
	return signing.Options{Now: time.Unix(firstDate+3600, 0).UTC(), Rules: n.rules, Sections: readSections, Tags: tags, SkipUnreadableTags: allTags}
}

// call verifies a range from the stored position. It also returns the new position as JSON.
func (n *node) call(tip signing.Hash, tags []signing.Hash, allTags bool) (*signing.Verdict, []byte, error) {
	var from signing.Position
	if err := json.Unmarshal(n.position, &from); err != nil {
		return nil, nil, err
	}
	verdict, err := signing.Verify(n.objects, from, tip, n.options(tags, allTags))
	if err != nil {
		return nil, nil, err
	}
	if r := verdict.Refusal; r != nil {
		return nil, nil, fmt.Errorf("%s is refused: %s", n.find(r.Commit.String()), r.Detail)
	}
	position, err := json.Marshal(verdict.Position)
	return verdict, position, err
}

// verify verifies the branch as the leader, then the resulting claim as a follower, and checks the
// verdict. It reports whether there was a verdict.
func (n *node) verify(tip *commit) bool {
	verdict, position, err := n.call(tip.id, n.tagIDs(), true)
	if err != nil {
		n.reportf(badVerdict, "verify %s: %v", tip, err)
		return false
	}
	accepted := n.find(verdict.Position.Commit.String())
	var waiting []string
	for _, p := range verdict.Pending {
		waiting = append(waiting, p.Unit)
	}
	n.logf("VERIFY %s: accepted %s, approved %v, pending %v", tip, accepted, verdict.Approved, waiting)
	if !bytes.Equal(position, n.position) {
		if _, again, err := n.call(accepted.id, verdict.Tags, false); err != nil || !bytes.Equal(again, position) {
			n.reportf(badVerdict, "the claim gives another position (error: %v):\nleader:   %s\nfollower: %s", err, position, again)
		}
	}
	n.position, n.pending = position, waitingChanges(verdict)
	maps.Copy(n.objects, verdict.Computed)

	revisions := map[unit][]revision{}
	for _, u := range n.units {
		for _, passed := range verdict.Passed[u.name] {
			revisions[u] = append(revisions[u], n.readRevision(u, passed.Revision, passed.Tree))
		}
		state := verdict.Position.Units[u.name]
		revisions[u] = append(revisions[u], n.readRevision(u, state.Revision, state.Tree))
	}
	n.check(tip, accepted, revisions, waiting)
	return true
}

// reasonOf returns the reason for which a unit waits.
func (n *node) reasonOf(u unit) string {
	for _, p := range n.pending {
		if p.Unit == u.name {
			return p.Reason + n.ignoredTags()
		}
	}
	return "not listed as pending"
}

// ignoredTags lists the tags that the node ignores, for a failure's message.
func (n *node) ignoredTags() string {
	var at signing.Position
	if err := json.Unmarshal(n.position, &at); err != nil {
		return err.Error()
	}
	ignored, err := signing.IgnoredTags(n.objects, at, n.options(n.tagIDs(), true))
	return fmt.Sprintf("; ignored tags: %v (error: %v)", ignored, err)
}

// reviewMessage returns the message with which `jaco audit review` approves a change of a unit.
func (n *node) reviewMessage(u unit, base, head *commit) string {
	request := signing.CompareRequest{Unit: u.name, Environments: n.policy.environments, Base: base.id, Head: head.id}
	if u.overlay {
		request.BaseEnvironment = u.environment
	}
	trust, err := signing.LoadTrust(n.objects, head.id)
	var c *signing.Comparison
	if err == nil {
		c, err = trust.Compare(n.objects, request)
	}
	if err != nil {
		n.reportf(badCommand, "review %s from %s to %s: %v", u.scope(), base, head, err)
		return ""
	}
	return c.TagMessage("Approve")
}

func (n *node) tagIDs() (ids []signing.Hash) {
	for _, t := range n.tags {
		ids = append(ids, t.id)
	}
	return ids
}

// waitingChanges returns the pending changes. Those of unsigned commits replace those of the accepted commit.
func waitingChanges(verdict *signing.Verdict) []signing.Pending {
	if verdict.Unsigned == nil {
		return verdict.Pending
	}
	return append(slices.DeleteFunc(slices.Clone(verdict.Pending), func(p signing.Pending) bool {
		return slices.ContainsFunc(verdict.Unsigned.Pending, func(newer signing.Pending) bool { return newer.Unit == p.Unit })
	}), verdict.Unsigned.Pending...)
}

func (n *node) readRevision(u unit, commit, tree signing.Hash) revision {
	files := map[string]string{}
	if !tree.IsZero() {
		n.objects.readFiles(tree, u.root(), files)
	}
	return revision{n.find(commit.String()), parseContent(files)}
}

// approveAll runs the printed commands as random eligible signers, until the tip runs.
func (n *node) approveAll(tip *commit, random *rand.Rand) {
	type request struct {
		unit, signer string
		revision     signing.Hash
	}
	done := map[request]bool{}
	for n.verify(tip) && len(n.pending) > 0 {
		for _, p := range n.pending {
			if len(p.Eligible) == 0 {
				n.reportf(badCommand, "no signer is eligible for %s: %s", p.Unit, p.Reason)
				return
			}
			r := request{p.Unit, pick(random, p.Eligible), p.Revision}
			if done[r] {
				n.reportf(badCommand, "%s ran the command for %s, and is asked again: %s", r.signer, p.Unit, p.Reason)
				return
			}
			done[r] = true
			if err := n.runCommand(p.Command, r.signer); err != nil {
				n.reportf(badCommand, "%s: %v: %s", p.Unit, err, p.Command)
				return
			}
		}
	}
	for _, u := range n.units {
		if !maps.Equal(n.running(u), tip.contentOf(u)) {
			n.reportf(badCommand, "%s does not run %s, and no command is offered", u.scope(), tip)
		}
	}
}

var tagCommand = regexp.MustCompile(`^git fetch origin && git tag -s -m "[^"]*"(?: -m "Base: (\w+)")? (\S+) (\w+) && git push origin refs/tags/(\S+)$`)

// runCommand creates and pushes the tag that a printed command describes.
func (n *node) runCommand(command, signer string) error {
	match := tagCommand.FindStringSubmatch(command)
	if match == nil || match[2] != match[4] || n.find(match[3]) == nil || !strings.HasPrefix(match[2], "approve/") {
		return fmt.Errorf("the command does not push an approval tag on a commit")
	}
	if slices.ContainsFunc(n.tags, func(t *tag) bool { return t.name == match[2] }) {
		return fmt.Errorf("tag %s already exists", match[2])
	}
	n.pushTag(n.signTag(match[2], signer, n.find(match[3]), n.find(match[1])))
	return nil
}
