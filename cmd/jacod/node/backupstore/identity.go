package backupstore

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/agent/archive"
	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/agent/docker"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// expectedRepository returns the ID of the repository that the backup records expect at a target,
// or "" if no ID is recorded. The result used reports whether backups have been saved there. It can
// be true without an ID, for backups from before IDs were recorded.
func expectedRepository(records []cluster.Backup, t *desired.BackupTarget) (id string, used bool) {
	place, identified := t.Fingerprint(), false
	var known []cluster.Backup
	votes := map[string]int{}
	for _, b := range records {
		switch {
		case b.Repository == "":
			used = used || b.Target == t.Name && !b.Saved.IsZero()
		case b.Place == place:
			known = append(known, b)
			votes[b.Repository]++
		case b.Target == t.Name:
			identified = true
		}
	}
	if len(known) == 0 {
		// A record without a repository ID does not store the target's location either. Ignore such
		// records once the target is known to have moved, or has a new generation.
		return "", used && !identified && t.Generation == 0
	}
	// Records disagree only if two nodes made their first backups at the same time. All nodes must
	// choose the same ID: the ID in the most records wins, and the oldest record breaks a tie.
	best := slices.MinFunc(known, func(a, b cluster.Backup) int {
		return cmp.Or(cmp.Compare(votes[b.Repository], votes[a.Repository]), cmp.Compare(a.CreateIndex, b.CreateIndex))
	})
	return best.Repository, true
}

// expect sets the ID of the repository that must be found at place. While that ID is unknown,
// expect fails for a target path whose file system is listed in fstab but not mounted.
func (a *Store) expect(ctx context.Context, t *desired.BackupTarget, place *archive.Place) error {
	place.Repository, place.Used = expectedRepository(a.Records(), t)
	if t.Path == "" || place.Repository != "" {
		return nil
	}
	return checkMount(ctx, t, func() error {
		point, err := docker.UnmountedAbove(a.fstab, t.Path)
		if point != "" {
			return fmt.Errorf("%s is listed in %s but is not mounted on this node; run: mount %[1]s", point, a.fstab)
		}
		return err
	})
}

// wrongRepositoryError adds the remedies to an archive.ErrWrongRepository.
func wrongRepositoryError(t *desired.BackupTarget, err error) error {
	remedy := "check that the server's storage is available"
	if t.Path != "" {
		remedy = "mount the target's file system on this node"
	}
	return markedError{fmt.Errorf("target %s: %w; %s, or, to start a new repository, set backup.targets.%s.generation to %d in %s",
		t.Name, err, remedy, t.Name, t.Generation+1, desired.ClusterFile), backup.ErrTargetUnavailable}
}
