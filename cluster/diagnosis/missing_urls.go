package diagnosis

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/traffic"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// addMissingURLs adds the recorded warnings about missing URLs to a document's deployments and backups. The
// deployments need their services and rollbacks. It returns the warnings that are not resolved.
func addMissingURLs(document *status.Status, finder *outageFinder) (open []status.Warning) {
	for _, record := range cluster.ServingFaults(finder.snapshot) {
		if record.Code != cluster.CodeMissingURLs {
			continue
		}
		warning := traffic.MissingURLsOf(record)
		i := slices.IndexFunc(document.Deployments, func(d status.Deployment) bool { return d.Name == record.Deployment })
		if i < 0 || warning.HasExpired(finder.now) {
			continue
		}
		d := &document.Deployments[i]
		k := slices.IndexFunc(d.Services, func(s status.Service) bool { return s.Name == record.Service })
		if k < 0 {
			continue
		}
		s := &d.Services[k]
		s.MissingURLs = describeMissingURLs(d, s.Name, warning, finder)
		if warning.IsResolved() {
			continue
		}
		shown := status.Warning{Code: status.CodeMissingURLs, Message: missingURLMessage(d, s, finder.view)}
		d.Warnings = append(d.Warnings, shown)
		open = append(open, shown)
		markSuspectBackups(document.Backups, d.Name, warning)
	}
	return open
}

func describeMissingURLs(d *status.Deployment, service string, warning traffic.MissingURLs,
	finder *outageFinder) *status.MissingURLs {
	m := &status.MissingURLs{
		Since: warning.Since, Percent: warning.Percent, Reason: warning.Reason(), Code: status.CodeMissingURLs,
	}
	release := finder.releaseBefore(d.Name, warning.Since, warning.ServedAt)
	if release == nil || warning.IsResolved() {
		return m
	}
	recorded, _ := finder.snapshot.DeploymentStatus(d.Name)
	if release.Revision == recorded.Converged && warning.ServedAt.After(recorded.ConvergedAt) {
		return m // the release has served these URLs
	}
	m.Reason += "; this began after release " + release.Revision.Short()
	if !finder.isRolledBack(d.Name) {
		m.Rollback = new(rollbackFrom(d, service, release, finder.hold))
	}
	return m
}

// missingURLMessage returns the text of the warning about a service.
func missingURLMessage(d *status.Deployment, s *status.Service, view *verified.View) string {
	m := s.MissingURLs
	message := d.DisplayName() + "/" + s.Name + " " + m.Summary() + ": " + m.Reason + ". "
	if hasData(view, d.Name) {
		message += "If rows or files were deleted by mistake, restore only those, as docs/data/restore.md describes. " +
			"To list the backups, run: jaco status backups " + d.DisplayName()
	} else {
		message += "The deployment has no volume. Files that were only in a container are lost when it is replaced."
	}
	if m.Rollback != nil {
		message += "\n" + m.Rollback.String()
	}
	return message
}

// hasData reports whether a service of the deployment has a writable volume or host path. The view may be nil.
func hasData(view *verified.View, deployment string) bool {
	if view == nil || view.Deployments[deployment] == nil || view.Deployments[deployment].Desired == nil {
		return true // unknown
	}
	d := view.Deployments[deployment].Desired
	for i := range d.Services {
		if len(verified.DataMounts(d, &d.Services[i])) > 0 {
			return true
		}
	}
	return false
}

// markSuspectBackups sets MissingAfter in the backups of a deployment, unless it has an earlier time.
func markSuspectBackups(backups []status.Backup, deployment string, warning traffic.MissingURLs) {
	for i := range backups {
		b := &backups[i]
		isEarliest := b.MissingAfter == nil || warning.ServedAt.Before(*b.MissingAfter)
		if b.Deployment == deployment && isEarliest {
			b.MissingAfter = &warning.ServedAt
		}
	}
}
