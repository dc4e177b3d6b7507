package verified

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/desired"
)

// A volume and all its restored copies have one holder, which is the deployment that declared one of them last.
// The verifier checks each new revision against the holder; see TakeOver. This file has the check for what the
// verifier does not see: earlier revisions, which run again after a rollback or keep running in a paused rollout.

// NextHolders returns the holders after the given revisions have run, in that order. The key is a volume's
// desired.BaseVolume. Volumes that were never taken over are left out. NextHolders does not modify its argument.
func NextHolders(holders map[string]string, revisions ...*desired.Deployment) map[string]string {
	copied := false
	for _, d := range revisions {
		for i := range d.Volumes {
			v := &d.Volumes[i]
			if v.External || len(holders) == 0 && v.FromEngine() == "" {
				continue
			}
			base := desired.BaseVolume(v.EngineName(d.Name))
			if holder := holders[base]; holder != d.Name && (holder != "" || v.FromEngine() != "" && !strings.HasPrefix(v.From, d.Name+"/")) {
				if !copied {
					holders, copied = maps.Collect(maps.All(holders)), true
				}
				holders[base] = d.Name
			}
		}
	}
	return holders
}

// MayMount reports whether a deployment's newest revision declares a Docker volume or a copy of it, or the
// deployment has the privilege for that volume.
func (v *View) MayMount(deployment, engine string) bool {
	a, base := v.Deployments[deployment], desired.BaseVolume(engine)
	if a == nil || a.Desired == nil {
		return false
	}
	return slices.Contains(a.Allowed, "volume:"+engine) || slices.Contains(a.Allowed, "volume:"+base) ||
		slices.ContainsFunc(a.Desired.Volumes, func(d desired.Volume) bool {
			name := d.EngineName(deployment)
			return strings.HasPrefix(name, base) && desired.BaseVolume(name) == base
		})
}

// LostTo returns the deployment that now has a volume which an earlier revision of the given deployment declares.
// It returns "" if that revision may still mount the volume.
func (v *View) LostTo(deployment, engine string) string {
	if len(v.CurrentHolders) == 0 {
		return ""
	}
	holder := v.CurrentHolders[desired.BaseVolume(engine)]
	if holder == "" || holder == deployment || v.MayMount(deployment, engine) {
		return ""
	}
	return holder
}

// MayRestore reports whether the revision may restore a backup of the given time into a Docker volume; see
// Accepted.RestoreLimits. The receiver may be nil.
func (a *Accepted) MayRestore(engine string, backup time.Time) bool {
	return a == nil || a.RestoreLimits[engine].IsZero() || !backup.After(a.RestoreLimits[engine].Add(restoreLimitSlack))
}

// restoreLimitSlack allows for the difference between the clocks of the leader and of a backup's node.
const restoreLimitSlack = 5 * time.Second
