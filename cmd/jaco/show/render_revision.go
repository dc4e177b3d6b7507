package show

import (
	"cmp"
	"io"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"

	"github.com/jaco-sh/jaco/cluster/display"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
)

// maxSubjectBytes limits a commit's subject in the overview, except in wide output.
const maxSubjectBytes = 50

// renderDeploymentTable prints a row for each deployment. Except in wide output, the column TARGET appears only if
// a deployment does not run its target.
func renderDeploymentTable(out io.Writer, deployments []*status.Deployment, wide bool) error {
	showsTarget := wide || slices.ContainsFunc(deployments, func(d *status.Deployment) bool {
		return d.Target != d.Revision && !d.IsFreePreview()
	})
	header := []string{"DEPLOYMENT", "SYNC", "HEALTH", "REPLICAS", "REVISION"}
	if showsTarget {
		header = append(header, "TARGET")
	}
	t := terminal.NewTable(out, append(header, "AGE", "SIGNED BY", "SUBJECT")...)
	t.MayOmit(wide, "REVISION", "TARGET", "SIGNED BY", "AGE", "SUBJECT")
	t.WrapLast()
	for _, d := range deployments {
		if d.IsFreePreview() && !wide {
			continue
		}
		row := []terminal.Cell{
			terminal.TextCell(d.DisplayName()),
			syncCell(d.Sync),
			healthCell(d.Health),
			terminal.TextCell(replicaCount(d)),
			terminal.TextCell(terminal.RevisionText(d.Revision, wide)),
		}
		if showsTarget {
			row = append(row, terminal.TextCell(terminal.RevisionText(d.Target, wide)))
		}
		subject := d.Subject
		if !wide {
			subject = display.Shorten(subject, maxSubjectBytes)
		}
		signers := strings.Join(d.ShownSigners(), ",")
		t.Add(append(row, terminal.TextCell(revisionAge(d)), terminal.TextCell(signers), terminal.TextCell(subject))...)
	}
	return t.Flush()
}

// renderRevision prints the age and the subject of a deployment's revision, if the node reports a subject.
func renderRevision(out io.Writer, d *status.Deployment) {
	if d.Subject == "" {
		return
	}
	text := terminal.ShortID(cmp.Or(d.Revision, d.Target))
	if age := revisionAge(d); age != "" {
		text += ", " + age
	}
	renderLabelled(out, "Revision ", text+": "+terminal.Sanitize(d.Subject))
}

// revisionAge returns the age of a deployment's revision, such as "3 hours ago", or "" if its date is unknown.
func revisionAge(d *status.Deployment) string {
	if d.RevisionAt.IsZero() {
		return ""
	}
	return humanize.Time(d.RevisionAt)
}
