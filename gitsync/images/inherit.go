package images

import (
	"slices"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// inheritTags gives a preview production's tag for each image that its pull request has not built. An inherited tag has
// no order number, so each build updates it, and even a slow build of that image replaces it.
func (u *Updater) inheritTags(head *snapshot, e *edit) error {
	wanted, err := head.variables(e.target)
	wanted = slices.DeleteFunc(wanted, func(image desired.ImageUpdate) bool {
		_, wasBuilt := e.recorded[image.Variable]
		return wasBuilt || e.tags[image.Variable] != ""
	})
	if err != nil || len(wanted) == 0 {
		return err
	}
	production := Target{e.target.Folder, head.productionEnvironment()}
	if targets, err := head.targets(production.Folder); !slices.Contains(targets, production) {
		return err // production has no tags apart from the shared files
	}
	source, err := u.deployedCommit(head, production)
	if err != nil || source == nil {
		return err
	}
	offered, err := source.variables(production)
	for _, image := range wanted {
		i := slices.IndexFunc(offered, func(o desired.ImageUpdate) bool { return o.Variable == image.Variable && o.Image == image.Image })
		isOffered := i >= 0 && desired.CheckImageTag(image.Variable, offered[i].Value) == nil
		if isOffered && image.Conflict == "" && e.tags[image.Variable] == "" {
			image.Value = desired.ImageTags(e.base)[image.Variable]
			e.setTag(image, offered[i].Value)
		}
	}
	return err
}

// productionEnvironment returns "prod" if the policy declares it, because previews may run on a staging cluster. Otherwise it
// returns the first environment. The policy must declare environments.
func (s *snapshot) productionEnvironment() string {
	switch {
	case s.trust.Declares("prod"):
		return "prod"
	case s.cluster != nil && len(s.cluster.Node.Environments) > 0:
		return s.cluster.Node.Environments[0]
	}
	return s.trust.Environments[0]
}

// deployedCommit returns the commit that a target runs, or else the commit with its approved tags. It returns nil if
// nothing is approved.
func (u *Updater) deployedCommit(head *snapshot, t Target) (*snapshot, error) {
	if d := head.cluster.Deployment(t); d != nil && d.Revision != "" {
		revision, err := signing.ParseHash(d.Revision)
		if err != nil {
			return nil, err
		}
		return head.at(revision)
	}
	if head.cluster.unit(t) != "" {
		return head.approved(t)
	}
	if checkSigners(head, t, u.Now()) == nil {
		return head, nil
	}
	replay := replayCheck{repository: u.Repository, options: u.branchAt(head.commit.ID).Options(), source: head.commit, target: t}
	revision := replay.approvedRevision()
	if revision.IsZero() {
		return nil, errUnconfirmed
	}
	if isNewest, _ := replay.sameFile(head.commit, revision); !isNewest {
		u.warnf("%v for the newest tags of %s, so the preview gets the tags of commit %s", errUnconfirmed, t, revision.Short())
	}
	return head.at(revision)
}
