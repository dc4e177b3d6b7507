package agent

import (
	"cmp"
	"fmt"
	"iter"
	"path"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// These limits count from the time at which a container would otherwise be ready.
const (
	// directoryTimeout is how long the check waits for a process in the data directory.
	directoryTimeout = 10 * time.Second
	// entrypointTimeout replaces directoryTimeout for a container without a healthcheck that works in another
	// directory. Its entrypoint script may not have started the server yet.
	entrypointTimeout = time.Minute
	// directoryInterval is the time between two checks.
	directoryInterval = 250 * time.Millisecond
)

// directoryCheck is the state of the search for a data directory in a new container. It is zero without a check.
type directoryCheck struct {
	began     time.Time
	isPending bool
	hasPassed bool
	hasMoved  bool   // a process has been in another directory
	failure   string // the reason to report
	// isWatching is set while a container without a healthcheck may still open a data file, and hasMovedFile once a
	// container has opened it elsewhere.
	isWatching, hasMovedFile bool
}

// amend changes the report on a running replica, so that it is not ready until the check passes.
func (c directoryCheck) amend(rep *cluster.ReplicaReport, r *cluster.Replica) {
	switch {
	case c.failure != "":
		rep.Phase = cluster.Unhealthy
		rep.NoHealthcheck = false
		rep.Reason = c.failure
	case c.isPending:
		rep.Phase = cluster.Running
		rep.NoHealthcheck = false
	case rep.NoHealthcheck && phaseRank(r.Phase) == phaseRank(cluster.Healthy): // it cannot return to Running
		rep.Phase = cluster.Healthy
	}
}

// directoryUpdate is an update after which a container must work in the data directory of its predecessor.
type directoryUpdate struct {
	DataDirectory
	container *engine.Container
	from, to  *desired.Service
	place     string // of the service in the compose files
}

// newDirectoryUpdate returns nil if the container c of r needs no check, or is not ready for it. That covers a restart,
// a rollback, other storage, and a new entry in x-jaco-leave-data.
func newDirectoryUpdate(in *input, r *cluster.Replica, c *engine.Container, old DataDirectory) *directoryUpdate {
	from, was := in.view.Spec(old.Deployment, old.Service, old.SpecHash)
	to, is := in.view.Spec(r.Deployment, r.Service, r.SpecHash)
	if from == nil || to == nil || to.Job {
		return nil
	}
	for _, s := range in.deployments {
		if s.Name == r.Deployment && isLaterRevision(in.view.Deployments[s.Name].Find(s.Converged), was) {
			return nil // the record is outdated
		}
	}
	isHealthy := c.Health == engine.HealthNone || c.Health == engine.HealthHealthy || in.memory[r.ID].passed == c.ID
	isChecked := isLaterRevision(is, was) && !is.MayStartWithoutData() && slices.Contains(c.Mounts, old.Mount)
	isConfirmed := slices.Contains(to.LeaveData, old.Mount.Target) && !slices.Contains(from.LeaveData, old.Mount.Target)
	if !isHealthy || !isChecked || isConfirmed {
		return nil
	}
	return &directoryUpdate{old, c, from, to, is.Desired.SettingsFile().ServicePlace(r.Service)}
}

// isLaterRevision reports whether revision a, which may be nil, is later than another revision of its deployment.
func isLaterRevision(a, other *verified.Accepted) bool {
	return a != nil && a.Previous.Find(other.Revision) != nil
}

// advance returns the next state of a check.
func (u *directoryUpdate) advance(check directoryCheck, lister engine.ProcessLister, now time.Time) directoryCheck {
	if check.hasMovedFile {
		return check
	}
	check = u.search(check, lister.Processes(u.container), now)
	if !check.hasPassed { // a moved directory describes the fault better than one of its files
		return check
	}
	if file := u.movedFile(lister); file != "" {
		return directoryCheck{hasMovedFile: true, failure: u.describe(u.File, "writes to "+file)}
	}
	isStarting := u.container.Health == engine.HealthNone && now.Sub(u.container.StartedAt) < startupPeriod
	check.isWatching = isStarting && u.File != ""
	return check
}

// search looks for a process in the data directory. At the timeout, the check fails only if a process has chosen another
// directory, so a command such as sleep passes.
func (u *directoryUpdate) search(check directoryCheck, all iter.Seq[engine.Process], now time.Time) directoryCheck {
	if check.hasPassed || u.Path == "" {
		return directoryCheck{hasPassed: true}
	}
	elsewhere := ""
	for p := range all {
		if p.Directory == u.Path {
			return directoryCheck{hasPassed: true}
		}
		if u.isChosen(p.Directory) {
			elsewhere = cmp.Or(elsewhere, p.Directory)
		}
	}
	check.began = cmp.Or(check.began, now)
	check.hasMoved = check.hasMoved || elsewhere != ""
	timeout := directoryTimeout
	if check.hasMoved && u.container.Health == engine.HealthNone {
		timeout = entrypointTimeout
	}
	check.isPending = now.Sub(check.began) < timeout
	if !check.isPending && elsewhere != "" {
		check.failure = u.describe(u.Path, "works in "+elsewhere)
	}
	check.hasPassed = !check.isPending && check.failure == ""
	return check
}

// isChosen reports whether a working directory may be meant for data. A process that stays in the WORKDIR of its image,
// outside of the writable mounts, shows nothing about the data.
func (u *directoryUpdate) isChosen(directory string) bool {
	isDefault := directory == "/" || directory == path.Clean(u.container.WorkingDir)
	changesSetting := u.from.Container.WorkingDir == u.Path && u.to.Container.WorkingDir != u.Path
	return !isDefault || changesSetting || mountOfPath(u.container, directory).Writable
}

// describe returns the failure and its remedies.
func (u *directoryUpdate) describe(data, action string) string {
	confirm := fmt.Sprintf("to leave that data, add `%s: [%s]` %s", desired.LeaveDataField, u.Mount.Target, u.place)
	if slices.Contains(u.from.LeaveData, u.Mount.Target) {
		confirm += "; that entry was used before, so first push the earlier version without it"
	}
	return engine.Reason(cluster.JoinReasons(
		fmt.Sprintf("the service would run without its data in %s, because it now %s", data, action),
		"to keep using that data, undo the change of the data directory", confirm))
}
