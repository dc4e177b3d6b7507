package images

import (
	"errors"
	"fmt"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

// errUnconfirmed means that neither the cluster nor the history shows an approval. The tags may be approved nevertheless.
var errUnconfirmed = errors.New("the history does not show an approval")

// checkApproved returns an error unless a target's tags in the commit "source" are approved. Nodes cannot check this for a
// promotion or an expiry, because either is the bot's own change.
//
// The cluster decides if it can. It cannot if the bot has no token, or if later tags have replaced these tags. The
// history can then confirm an approval, but never disprove it, because approval tags may have been deleted.
func (u *Updater) checkApproved(source *snapshot, t Target) error {
	if u.clusterErr != nil { // a team that has given the bot a token does not rely on the history
		return fmt.Errorf("ask the cluster about %s: %w", t, u.clusterErr)
	}
	if source.cluster.unit(t) != "" {
		if isDecided, err := u.checkInCluster(source, t); isDecided {
			return err
		}
	}
	err := checkSigners(source, t, u.Now())
	if err == nil {
		return nil
	}
	replay := replayCheck{repository: u.Repository, options: u.branchAt(source.commit.ID).Options(), source: source.commit, target: t}
	if replay.isApproved() {
		return nil
	}
	return fmt.Errorf("%w for the tags of %s: %w", errUnconfirmed, t, err)
}

// checkInCluster implements checkApproved with the cluster's state. The result isDecided is false if that state has no answer.
func (u *Updater) checkInCluster(source *snapshot, t Target) (isDecided bool, err error) {
	approved, err := source.approved(t)
	if err != nil {
		return true, err
	}
	if approved != nil {
		if same, err := sameFile(approved, source, t); same || err != nil {
			return true, err
		}
		if isReplaced := u.contains(approved.commit.ID, source.commit.ID); isReplaced {
			return false, nil
		}
	}
	if !u.hasSeen(source.cluster, source.commit.ID) {
		return false, nil
	}
	return true, fmt.Errorf("%s is not approved: %s", t, waitReason(source.cluster, t))
}

// waitReason explains why the cluster has not approved a target's newest files, with the next step.
func waitReason(c *ClusterState, t Target) string {
	pending := c.Status.Sync.PendingOf(c.unit(t))
	switch {
	case pending == nil:
		return "run `jaco status sync` for the reason"
	case pending.Review == "":
		return pending.Reason + "; run `jaco status sync` for the next step"
	}
	return pending.Reason + "; to approve it, run: " + verified.ApproveCommand(t.String())
}

// checkNotWithdrawn returns an error if the cluster has approved a target's tags, but runs other tags and is not rolling these out.
func checkNotWithdrawn(source *snapshot, t Target) error {
	d := source.cluster.Deployment(t)
	if d == nil || d.Revision == "" || d.Outcome.State == status.OutcomeRollingOut || d.Outcome.State == status.OutcomeWaiting {
		return nil
	}
	approved, err := source.approved(t)
	if err != nil || approved == nil {
		return err
	}
	if isNewest, err := sameFile(approved, source, t); err != nil || !isNewest {
		return err
	}
	revision, err := signing.ParseHash(d.Revision)
	if err != nil {
		return fmt.Errorf("read the cluster's status: %w", err)
	}
	running, err := source.at(revision)
	if err != nil {
		return err
	}
	if same, err := sameFile(running, source, t); same || err != nil {
		return err
	}
	return fmt.Errorf("%s does not run these tags, and is %s; for the reason, run: jaco status %[1]s", t, d.Sync)
}

// sameFile reports whether a target's file is equal in two commits.
func sameFile(a, b *snapshot, t Target) (bool, error) {
	first, errFirst := findEntry(a.src, a.commit.Tree, t.file())
	second, errSecond := findEntry(b.src, b.commit.Tree, t.file())
	return first == second, errors.Join(errFirst, errSecond)
}
