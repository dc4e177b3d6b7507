package secrets

import (
	"maps"
	"slices"
	"sync"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/sops"
)

// Limits that keep the leader's status small.
const (
	maxDifferences              = 500
	maxDifferencesPerDeployment = 20
)

// DifferenceFinder finds the encrypted files that give a container other values than their plain form
// would, or that their deployment cannot decrypt. It runs on the leader when the status is requested, and decrypts each
// revision once. It keeps only the warnings. The zero value is ready to use.
type DifferenceFinder struct {
	mu    sync.Mutex // guards the fields below
	known map[string]checkedRevision
	// found is the result for view and statuses. The view is nil if a key was unavailable.
	found    map[string][]liveness.FileWarning
	view     *verified.View
	statuses cluster.Version
}

// checkedRevision holds the warnings of one revision of a deployment.
type checkedRevision struct {
	revision *desired.Deployment
	notes    []desired.Note
}

// Find returns the warnings of the revisions that run, by deployment. The function derive returns a
// deployment's key. The caller must not modify the result.
func (f *DifferenceFinder) Find(
	s *cluster.Snapshot, view *verified.View, derive func(unit string) (*identity.UnitKey, error),
) map[string][]liveness.FileWarning {
	if view == nil {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if view == f.view && s.DeploymentStatusesVersion() == f.statuses {
		return f.found
	}
	f.view = view
	f.statuses = s.DeploymentStatusesVersion()
	if f.known == nil {
		f.known = map[string]checkedRevision{}
	}
	maps.DeleteFunc(f.known, func(name string, _ checkedRevision) bool { return view.Deployments[name] == nil })
	found, count := map[string][]liveness.FileWarning{}, 0
	for _, name := range slices.Sorted(maps.Keys(view.Deployments)) {
		running := view.Deployments[name]
		if status, _ := s.DeploymentStatus(name); running.RunsEarlierRevision(status) {
			running = running.RollbackTarget(status)
		}
		notes := f.check(name, running.Desired, derive)
		for _, n := range notes[:min(len(notes), maxDifferencesPerDeployment, maxDifferences-count)] {
			found[name] = append(found[name], liveness.FileWarning{File: n.File, Field: n.Field, Message: n.Message})
			count++
		}
	}
	f.found = found
	return found
}

// check returns the warnings of a revision, which may be nil. It caches them unless the key is unavailable.
func (f *DifferenceFinder) check(name string, revision *desired.Deployment, derive func(unit string) (*identity.UnitKey, error)) []desired.Note {
	if revision == nil {
		return nil
	}
	if known := f.known[name]; known.revision == revision {
		return known.notes
	}
	deriveOnce, complete := sync.OnceValues(func() (*identity.UnitKey, error) { return derive(name) }), true
	var unreadable []desired.Note
	decrypt := func(file *desired.EncryptedFile) *sops.Plaintext {
		key, err := deriveOnce()
		if err != nil {
			complete = false
			return nil
		}
		plain, err := agent.Decrypt(key, name, file)
		isReported := slices.ContainsFunc(unreadable, func(n desired.Note) bool { return n.File == file.Path })
		if err != nil && !isReported {
			unreadable = append(unreadable,
				desired.Note{File: file.Path, Message: "new replicas may fail to start: " + err.Error()})
		}
		return plain
	}
	notes := revision.EncryptedDifferences(decrypt)
	// A change of readers replaces no replica, so no rollout shows that the deployment has lost its access.
	for i := range revision.Services {
		for _, file := range revision.Services[i].EncryptedFiles() {
			decrypt(&file)
		}
	}
	notes = slices.Concat(unreadable, notes)
	if complete {
		f.known[name] = checkedRevision{revision, notes}
	} else {
		f.view = nil
	}
	return notes
}
