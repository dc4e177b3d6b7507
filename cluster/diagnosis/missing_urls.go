package diagnosis

import (
	"slices"
	"strings"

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
		owners := dataOwners(finder.view, d.Name)
		shown := status.Warning{Code: status.CodeMissingURLs, Message: missingURLMessage(d, s, owners, finder.view)}
		d.Warnings = append(d.Warnings, shown)
		open = append(open, shown)
		markSuspectBackups(document.Backups, owners, warning)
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

// missingURLMessage returns the text of the warning about a service. The owners are from dataOwners.
func missingURLMessage(d *status.Deployment, s *status.Service, owners []string, view *verified.View) string {
	m := s.MissingURLs
	message := d.DisplayName() + "/" + s.Name + " " + m.Summary() + ": " + m.Reason + ". "
	if len(owners) > 0 {
		message += "If rows or files were deleted by mistake, restore only those, as docs/data/restore.md describes. " +
			"To list the backups, run: " + listBackupsCommand(owners, view)
	} else {
		message += "Its compose files declare no volume. If its data is in another deployment, check that " +
			"deployment's backups. Files that were only in a container are lost when it is replaced."
	}
	if m.Rollback != nil {
		message += "\n" + m.Rollback.String()
	}
	return message
}

// listBackupsCommand returns the command line that lists each backup of a few deployments. For more deployments, the
// command shows the summary of all backups.
func listBackupsCommand(deployments []string, view *verified.View) string {
	const command, maxDeployments = "jaco status backups", 3
	if len(deployments) > maxDeployments || view == nil {
		return command
	}
	var commands []string
	for _, name := range deployments {
		commands = append(commands, command+" "+view.DisplayName(name))
	}
	return strings.Join(commands, "; ")
}

// markSuspectBackups sets MissingAfter in the backups of the given deployments, unless it has an earlier time.
func markSuspectBackups(backups []status.Backup, deployments []string, warning traffic.MissingURLs) {
	for i := range backups {
		b := &backups[i]
		isEarliest := b.MissingAfter == nil || warning.ServedAt.Before(*b.MissingAfter)
		if slices.Contains(deployments, b.Deployment) && isEarliest {
			b.MissingAfter = &warning.ServedAt
		}
	}
}
