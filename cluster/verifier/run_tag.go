package verifier

import (
	"errors"
	"fmt"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

var (
	// ErrTooOld is returned for a tag that is too old to request a run.
	ErrTooOld = errors.New("the tag is too old")
	// ErrTooEarly is returned for a tag that is dated in the future. The tag becomes valid when its
	// time arrives, or when the wrong clock is corrected.
	ErrTooEarly = errors.New("the tag is dated in the future")
)

// maxRunTagDepth limits how many accepted commits are searched for the commit that a run or backup
// tag points to. A repository is not expected to gain more commits than that within
// cluster.RunRequestAge.
const maxRunTagDepth = cluster.RecentCommits

// JudgeRun verifies a run or backup tag under this node's trust policy, and returns its signer.
// Errors include the remedy. The tag must point to an accepted commit, so that a tag from another
// repository cannot be replayed. The run or backup itself uses the current revision. The parameter
// "slack" is the allowed difference between this node's clock and the clock of the node that
// accepted the tag.
//
// A tag is verified three times, so that a leader cannot forge a request (guarantee G1):
//   - by the node that polls the repository, before it proposes the request;
//   - by the leader, before it appends the request to the raft log;
//   - by each node, before it starts the run or backup.
func (v *Verifier) JudgeRun(tag *signing.RunTag, slack time.Duration) (signer string, err error) {
	now, record := v.config.Now(), v.Record()
	if err := checkTagTime(tag.Time, now, slack); err != nil {
		return "", err
	}
	name, err := record.taggedUnit(tag.Deployment)
	if err != nil {
		return "", err
	}
	trust, err := record.Position.Trust(v.config.Objects)
	if err != nil {
		return "", err
	}
	if signer, err = trust.For(record.Position, name).SignedRun(tag, v.config.Objects, record.Units[name].Active.Tree, now); err != nil {
		return "", err
	}
	if !acceptedBefore(v.config.Objects, record.Position.Commit, tag.Commit) {
		return "", fmt.Errorf("commit %s is not among the last %d accepted commits: tag an accepted commit, such as %s",
			tag.Commit.Short(), maxRunTagDepth, record.Position.Commit.Short())
	}
	return signer, nil
}

// DeploymentOfTag returns this cluster's name for the deployment in a request tag, such as
// "shop--staging" for "shop@staging". It returns a name that matches no deployment unchanged.
func (v *Verifier) DeploymentOfTag(name string) string {
	if unit, found := v.Record().Position.Resolve(name); found {
		return unit
	}
	return name
}

// taggedUnit returns the unit for the deployment name in a request tag. The unit has an active
// revision.
func (r *Record) taggedUnit(tagged string) (string, error) {
	name, found := r.Position.Resolve(tagged)
	if active := r.Units[tagged].Active; !found && active != nil && active.Folder != "" {
		return "", fmt.Errorf("deployment %s has environments: name one in the tag, such as %s",
			tagged, signing.QualifiedName(active.Folder, active.Environment))
	}
	if !found || r.Units[name].Active == nil || name == signing.ClusterUnit {
		return "", fmt.Errorf("deployment %s has no accepted revision: check the name with `jaco status`, and push a new tag", tagged)
	}
	return name, nil
}

// checkTagTime returns an error unless a request tag with the given date is valid now.
func checkTagTime(date, now time.Time, slack time.Duration) error {
	if now.Sub(date) > cluster.RunRequestAge+slack {
		return fmt.Errorf("%w: it is dated %s and was valid for %s: push a new tag", ErrTooOld, timeText(date), cluster.RunRequestAge)
	}
	if date.Sub(now) > cluster.ClockTolerance+slack {
		return fmt.Errorf("%w: its date is %s, but this node's time is %s: the tag takes effect at that date, or when the wrong clock is corrected",
			ErrTooEarly, timeText(date), timeText(now))
	}
	return nil
}

// acceptedBefore reports whether the second commit is the first commit or an ancestor of it. It
// searches at most maxRunTagDepth commits, breadth first.
func acceptedBefore(src signing.Source, from, wanted signing.Hash) bool {
	return searchAncestors(src, from, wanted, maxRunTagDepth)
}

// searchAncestors is acceptedBefore with another limit.
func searchAncestors(src signing.Source, from, wanted signing.Hash, limit int) bool {
	seen := map[signing.Hash]bool{from: true}
	for open := []signing.Hash{from}; len(open) > 0; open = open[1:] {
		if open[0] == wanted {
			return true
		}
		commit, err := signing.ReadCommit(src, open[0])
		if err != nil {
			continue // the cluster state holds only the commits that nodes needed for verification
		}
		for _, parent := range commit.Parents {
			if !seen[parent] && len(seen) < limit {
				seen[parent] = true
				open = append(open, parent)
			}
		}
	}
	return false
}
