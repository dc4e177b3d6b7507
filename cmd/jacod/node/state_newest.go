package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/agent/archive"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/diskstore"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
)

// restoredState is a verified copy of the cluster's state, from which this node can continue the cluster. The
// identity always comes from a backup of this node. The other parts may come from another voter's backup.
type restoredState struct {
	dataDir   string
	directory string
	about     savedState
	madeBy    string // the voter that saved the state
	clock     func() time.Time
}

// takeNewest replaces the state with the newest state in the backups of other voters. It returns a note for each
// backup that may be newer, but cannot be used.
func (s *restoredState) takeNewest(ctx context.Context, others []archive.Snapshot, fetch func(archive.Snapshot, string) error) (notes []string, err error) {
	for _, other := range others {
		if other.At.Before(s.about.Log.Time) {
			continue
		}
		if err := withDirectory(s.dataDir, "other", func(directory string) error {
			var about savedState
			unusable := fetch(other, directory)
			if unusable == nil {
				about, unusable = readState(directory, s.clock)
			}
			if unusable == nil && !about.isLaterThan(&s.about) {
				return nil
			}
			if unusable == nil {
				unusable = s.checkVoter(directory, &about)
			}
			if unusable != nil {
				notes = append(notes, fmt.Sprintf("Warning: the backup that node %s made at %s may be newer, but cannot be used: %s.",
					other.Source.Volume, other.At.UTC().Format(time.DateTime), unusable))
				return ctx.Err()
			}
			return s.replace(directory, &about)
		}); err != nil {
			return nil, err
		}
	}
	return notes, nil
}

// isLaterThan compares two states by their logs. The time of a backup does not show that, because a voter that
// is cut off keeps saving its outdated state. The term excludes the voters that a recovery has left behind.
func (s *savedState) isLaterThan(other *savedState) bool {
	return s.Member.Cluster == other.Member.Cluster && s.Log.Term >= other.Log.Term && s.Log.Time.After(other.Log.Time)
}

// checkVoter returns an error unless this node's saved keys are those of a voter in another backup.
func (s *restoredState) checkVoter(directory string, about *savedState) error {
	node := s.about.Member.Node
	notVoter := fmt.Errorf("node %s was no longer a voter, or had other keys; to use that backup, set name in jacod.yaml to %s, then restart jacod and jacod-edge",
		node, about.Member.Node)
	hasSameKeys := func(newer rpc.MemberKey) bool {
		return newer.Name == node && slices.ContainsFunc(s.about.Member.Peers, func(own rpc.MemberKey) bool {
			return own.Name == node && own.Key == newer.Key && own.NextKey == newer.NextKey
		})
	}
	if !slices.ContainsFunc(about.Member.Peers, hasSameKeys) {
		return notVoter
	}
	own, err := datadir.Identity(s.directory, s.clock).Load()
	if err != nil {
		return err
	}
	key, err := readSealedCAKey(directory)
	if err != nil {
		return err
	}
	if _, err := own.Open(key); err != nil {
		return notVoter
	}
	return nil
}

// readSealedCAKey loads the state in a backup, and returns the CA key as it is encrypted to the voters.
func readSealedCAKey(directory string) (key cluster.SealedItem, err error) {
	file, err := os.Open(filepath.Join(directory, stateFile))
	if err != nil {
		return key, err
	}
	defer file.Close()
	segments, err := diskstore.OpenSegments(filepath.Join(directory, datadir.AuditDirectory))
	if err != nil {
		return key, err
	}
	objects, err := diskstore.OpenObjects(filepath.Join(directory, datadir.ObjectsFile))
	if err != nil {
		return key, err
	}
	state := cluster.NewState(objects, segments)
	err = state.Load(file)
	key, _ = state.Read().Sealed(cluster.SealedCAKey)
	return key, errors.Join(err, objects.Close())
}

// replace takes everything but the identity from another voter's backup.
func (s *restoredState) replace(directory string, about *savedState) error {
	for _, part := range []string{stateFile, datadir.TrustDirectory, datadir.AuditDirectory} {
		own := filepath.Join(s.directory, part)
		if err := errors.Join(os.RemoveAll(own), os.Rename(filepath.Join(directory, part), own)); err != nil {
			return fmt.Errorf("take the state from the backup of node %s: %w", about.Member.Node, err)
		}
	}
	member := s.about.Member
	member.Peers = about.Member.Peers
	s.about, s.madeBy = *about, about.Member.Node
	s.about.Member = member
	return nil
}
