package verified

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// A revision that was rolled back because of a failed pull is retried when cluster.yaml changes the
// credentials for the image. DeploymentStatus.PullCredentials identifies the credentials that
// failed.

// anonymousPull is the value of DeploymentStatus.PullCredentials for an image without credentials.
const anonymousPull = "anonymous"

// PullCredentials returns a fingerprint of the credentials that cluster.yaml has for an image. It
// is derived from the encrypted password, so it reveals nothing about the plaintext.
func (v *View) PullCredentials(image string) string {
	r := v.Cluster.Registry(image)
	if r == nil {
		return anonymousPull
	}
	sum := sha256.Sum256([]byte(r.Username + ":" + r.Password))
	return hex.EncodeToString(sum[:16])
}

// RetriesPull reports whether a deployment's rolled-back revision is due for a retry with new
// registry credentials. Call it on the view as the node accepted it.
func (v *View) RetriesPull(s cluster.DeploymentStatus) bool {
	if s.PullCredentials == "" {
		return false
	}
	a := v.Deployments[s.Name]
	if a.State(s) != Failed || a.Desired == nil {
		return false
	}
	spec := a.Desired.Service(s.FailedService)
	return spec != nil && v.PullCredentials(spec.Container.Image) != s.PullCredentials && a.CanRetry(s)
}

// WithRetries returns the statuses as they will be once the scheduler has started all due retries.
// The parameter requested is the result of WaitingRetries.
func (v *View) WithRetries(statuses []cluster.DeploymentStatus, requested map[string]*cluster.TagRequest) []cluster.DeploymentStatus {
	due := func(s cluster.DeploymentStatus) bool {
		return v.RetriesPull(s) || requested[s.Name] != nil && v.Deployments[s.Name].RunsEarlierRevision(s)
	}
	if !slices.ContainsFunc(statuses, due) {
		return statuses
	}
	statuses = slices.Clone(statuses)
	for i, s := range statuses {
		if due(s) {
			statuses[i] = Retried(s)
		}
	}
	return statuses
}

// Retried returns the status with which a revision that was rolled back rolls out again. The retry of a held revision
// ends only the hold, because the DataGate may hold that revision again.
func Retried(s cluster.DeploymentStatus) cluster.DeploymentStatus {
	if !s.Hold.Revision.IsZero() {
		s.Hold = cluster.Hold{Awaits: s.Hold.Awaits}
		return s
	}
	s.RolledBack, s.Failure, s.FailedService, s.FailedReplica, s.PullCredentials = signing.Hash{}, "", "", "", ""
	return s
}

// CanRetry reports whether revision a, which was rolled back, may roll out again without a commit
// to its deployment. Clients may have written data since the rollback, so the revision must not
// restore, replace, move or remove a volume. It must not rely on a backup before the update that would
// not be repeated. The current trust policy must still approve it, and no tag
// may have requested the rollback. A revision that only awaits a person has never started, so its volumes do not matter.
func (a *Accepted) CanRetry(s cluster.DeploymentStatus) bool {
	running := a.RollbackTarget(s)
	if running == nil || a.Outdated != nil {
		return false
	}
	if s.OnRequest && !a.isHeld(s) {
		return a.AwaitsPerson(s)
	}
	for _, old := range running.Desired.Volumes {
		if v := a.VolumeOf(running.Desired.EngineVolume(old.Name)); v == nil || v.Name != old.Name || v.Home != old.Home || v.Node != old.Node {
			return false
		}
	}
	return !slices.ContainsFunc(a.Desired.Volumes, func(v desired.Volume) bool {
		added := running.VolumeOf(a.Desired.EngineVolume(v.Name)) == nil
		hasStaleBackup := a.skipsDefaultBackup() && v.Backup != nil && a.backsUpBeforeUpdate(&v)
		return hasStaleBackup || added && (v.Restore != nil || v.From != "" || v.Home != "" || v.Node != "")
	})
}
