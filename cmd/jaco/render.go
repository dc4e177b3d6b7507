package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/signing"
)

// splitTarget parses an argument of the form DEPLOYMENT or DEPLOYMENT/SERVICE.
func splitTarget(argument string) (deployment, service string, err error) {
	deployment, service, found := strings.Cut(argument, "/")
	if deployment == "" || (found && service == "") || strings.Contains(service, "/") {
		return "", "", usagef("invalid argument %q: must be DEPLOYMENT or DEPLOYMENT/SERVICE", argument)
	}
	return deployment, service, nil
}

// renderStatus prints the overview of "jaco status".
func renderStatus(out io.Writer, st *status.Status, wide bool) error {
	c := st.Cluster
	fmt.Fprintf(out, "Cluster  %s (%s)  %d of %d nodes ready, leader %s", c.Name, c.ID, c.Ready, c.Nodes, cmp.Or(c.Leader, "none"))
	if len(c.Environments) > 0 {
		fmt.Fprint(out, ", ", describeEnvironments(c.Environments))
	}
	fmt.Fprintln(out)
	renderWarnings(out, &c)
	renderSyncLine(out, &st.Sync)
	if invalid := st.Sync.Invalid; invalid != nil {
		fmt.Fprintf(out, "Invalid  %s  %s\n", shortID(invalid.Revision), hangingIndent(invalid.Reason, labelWidth))
	}
	for _, r := range st.Sync.Refused {
		if r.Head == st.Sync.Head && st.Sync.Accepted != st.Sync.Head {
			fmt.Fprintf(out, "Refused  %s  %s\n         Run `jaco status sync` to see how to fix this.\n", shortID(r.Revision), hangingIndent(r.Reason, labelWidth))
		}
	}
	for _, p := range pendingSettings(&st.Sync) {
		newProblemWriter(out, wide).text("Waiting  "+shortID(p.Revision)+"  ", strings.Repeat(" ", labelWidth), p.Reason)
		renderNextStep(out, &p, wide)
		renderIgnoredTags(out, st.Sync.IgnoredTagsOf(p.Deployment), wide)
	}
	fmt.Fprintln(out)
	if len(st.Deployments) == 0 {
		_, err := fmt.Fprintln(out, "No deployments. To create one, push a signed commit that adds deployments/NAME/compose.yaml.")
		return err
	}
	t := newTable(out, "DEPLOYMENT", "SYNC", "HEALTH", "REPLICAS", "REVISION", "TARGET", "SIGNED BY")
	for i := range st.Deployments {
		d := &st.Deployments[i]
		t.add(textCell(d.DisplayName()), syncCell(d.Sync), healthCell(d.Health), textCell(replicaCount(d)),
			textCell(revisionText(d.Revision, wide)), textCell(revisionText(d.Target, wide)), textCell(strings.Join(d.Signers, ",")))
	}
	if err := t.flush(); err != nil {
		return err
	}
	writer := newProblemWriter(out, wide)
	for i := range st.Deployments {
		d := &st.Deployments[i]
		problems := d.Explain()
		if outdated := d.Sync == status.AxisPolicyOutdated || d.Sync == status.AxisSuspect; outdated && len(problems) > 0 {
			problems = problems[1:] // renderOutdated prints the first
		}
		writer.deployment(d, problems)
	}
	for _, o := range st.Sync.Outdated {
		if o.Deployment != signing.ClusterUnit { // the warnings already cover cluster.yaml
			renderOutdated(out, &c, o)
		}
	}
	renderReviewAll(out, &st.Sync)
	renderSchedules(out, st)
	renderActions(out, st.Deployments, "")
	renderNotes(out, st.Deployments, "")
	renderIgnored(out, st.Deployments, "", wide)
	if wide {
		renderOtherIgnoredTags(out, &st.Sync)
	}
	return nil
}

// renderWarnings prints the cluster's warnings. They are never truncated, because the user must act
// on them.
func renderWarnings(out io.Writer, c *status.Cluster) {
	for _, w := range c.Warnings {
		newProblemWriter(out, false).text("Warning  ", strings.Repeat(" ", labelWidth), w)
	}
}

func renderSyncLine(out io.Writer, s *status.Sync) {
	fmt.Fprintf(out, "Sync     %s  %s %s  accepted %s", s.State, s.Repo, s.Branch, orDash(shortID(s.Accepted)))
	if len(s.Signers) > 0 {
		fmt.Fprintf(out, " by %s", strings.Join(s.Signers, ", "))
	}
	if s.Head != "" && s.Head != s.Accepted {
		fmt.Fprintf(out, ", head %s", shortID(s.Head))
	}
	fmt.Fprintln(out)
}

// renderSync prints the repository's sync state, including the changes that await approval and the
// advice for a refused head. Wide output adds earlier refusals, all ignored tags, and the git commands that approve
// without a review.
func renderSync(out io.Writer, st *status.Status, wide bool) error {
	s := &st.Sync
	renderSyncLine(out, s)
	if s.Reason != "" {
		fmt.Fprintf(out, "Reason   %s\n", hangingIndent(s.Reason, labelWidth))
	}
	if s.FetchedAt != nil {
		fmt.Fprintf(out, "Fetched  %s\n", s.FetchedAt.Local().Format("2006-01-02 15:04:05"))
	}
	for _, r := range s.ImageTagsBy {
		where := strings.Join(r.Paths, ", ")
		if len(r.Environments) > 0 {
			where += " (" + strings.Join(r.Environments, ", ") + ")"
		}
		fmt.Fprintf(out, "Forge    %s may change image tags without approval in %s\n", strings.Join(r.Forges, ", "), where)
	}
	if s.Invalid != nil {
		fmt.Fprintf(out, "\nInvalid  cluster.yaml at %s; the last valid version stays in force\n%s\n", shortID(s.Invalid.Revision), indent(s.Invalid.Reason))
	}
	for _, p := range s.Pending {
		fmt.Fprintf(out, "\nWaiting  %s at %s: %s\n", st.Cluster.DisplayName(p.Deployment), shortID(p.Revision), p.Reason)
		renderNextStep(out, &p, wide)
		if p.Review != "" && wide {
			renderCommand(out, p.Command)
		}
		renderIgnoredTags(out, s.IgnoredTagsOf(p.Deployment), wide)
	}
	for _, o := range s.Outdated {
		renderOutdated(out, &st.Cluster, o)
	}
	renderReviewAll(out, s)
	for _, r := range s.Refused {
		if !wide && (r.Head != s.Head || s.Accepted == s.Head) { // the branch has moved on
			continue
		}
		fmt.Fprintf(out, "\nRefused  %s  at %s (%s)\n", shortID(r.Revision), r.At.Local().Format("2006-01-02 15:04:05"), r.Code)
		fmt.Fprintln(out, indent(r.Reason))
		if r.Advice != "" {
			fmt.Fprintln(out, indent(r.Advice))
		}
	}
	if wide {
		renderOtherIgnoredTags(out, s)
	}
	return nil
}

// renderNextStep prints the command for a waiting change. If a patch fixes the change, only wide output has the command
// that discards it.
func renderNextStep(out io.Writer, p *status.Pending, wide bool) {
	if !p.Patchable {
		renderCommand(out, p.NextStep())
		return
	}
	w := newProblemWriter(out, wide)
	w.step(status.Step{Text: "To increase the version in your clone", Command: p.NextStep()})
	if wide && p.Command != "" {
		w.step(status.Step{Text: "To discard the change instead", Command: p.Command})
	}
}

// pendingSettings returns the waiting changes of cluster.yaml and of the trust policy.
func pendingSettings(s *status.Sync) []status.Pending {
	return slices.DeleteFunc(slices.Clone(s.Pending), func(p status.Pending) bool {
		return p.Deployment != signing.ClusterUnit && p.Deployment != signing.TrustUnit
	})
}

// renderOutdated prints why a deployment or cluster.yaml is in the state PolicyOutdated or Suspect,
// and the command that clears the state.
func renderOutdated(out io.Writer, c *status.Cluster, o status.Outdated) {
	fmt.Fprintf(out, "\n%s  %s\n%s\n", o.Sync, c.DisplayName(o.Deployment), indent(o.Reason))
	renderCommand(out, o.NextStep())
}

// renderReviewAll prints the command that approves several outdated deployments at once.
func renderReviewAll(out io.Writer, s *status.Sync) {
	if len(s.Outdated) > 1 && s.Outdated[0].Review != "" {
		fmt.Fprintln(out, "\nTo review and approve all of these at once, run: jaco audit review --sign")
	}
}

// renderCommand prints command on an indented line, unless it is empty.
func renderCommand(out io.Writer, command string) {
	if command != "" {
		fmt.Fprintf(out, "  %s\n", command)
	}
}

// renderDeployment prints one deployment with its replicas.
func renderDeployment(out io.Writer, d *status.Deployment, service string, wide bool) error {
	colours := newTable(out).colours
	fmt.Fprintf(out, "%s  %s  %s  runs %s, target %s, signed by %s\n", d.DisplayName(),
		paint(string(d.Sync), syncCell(d.Sync).colour, colours), paint(string(d.Health), healthCell(d.Health).colour, colours),
		orDash(shortID(d.Revision)), orDash(shortID(d.Target)), orDash(strings.Join(d.Signers, ", ")))
	newProblemWriter(out, wide).deployment(d, d.Explain())
	if err := renderReplicas(out, d, service, wide); err != nil {
		return err
	}
	renderNextCommands(out, d, service)
	renderActions(out, []status.Deployment{*d}, service)
	renderNotes(out, []status.Deployment{*d}, service)
	renderIgnored(out, []status.Deployment{*d}, service, wide)
	return nil
}

// renderReplicas prints the table of a deployment's replicas. Except in wide output, it omits the containers and
// addresses, and lists the reasons below the table.
func renderReplicas(out io.Writer, d *status.Deployment, service string, wide bool) error {
	if len(d.Services) == 0 {
		return nil
	}
	fmt.Fprintln(out)
	header := []string{"SERVICE", "SLOT", "REPLICA", "NODE", "PHASE", "REVISION", "IMAGE"}
	if wide {
		header = append(header, "CONTAINER", "ADDRESS", "REASON")
	}
	t := newTable(out, header...)
	var reasons []string
	add := func(s *status.Service, r *status.Replica, slot, reason string) {
		row := []cell{
			textCell(s.Name), textCell(slot), textCell(r.ID), textCell(r.Node), phaseCell(r.Phase), textCell(revisionText(r.Revision, wide)),
			textCell(imageText(r.Image, wide)), textCell(r.ContainerID), textCell(r.Address), reasonCell(reason, wide),
		}
		if t.add(row[:len(header)]...); reason != "" && !wide {
			reasons = append(reasons, strings.TrimSuffix(s.Name+"."+slot, ".")+": "+reasonCell(reason, wide).text)
		}
	}
	for i := range d.Services {
		s := &d.Services[i]
		if service != "" && s.Name != service {
			continue
		}
		if len(s.Replicas) == 0 {
			add(s, &status.Replica{Image: s.Image}, "", s.Reason)
		}
		for _, r := range s.Replicas {
			add(s, &r, strconv.Itoa(r.Slot), replicaReason(r))
		}
	}
	if len(reasons) > 0 {
		t.notes = append(t.notes, strings.Join(reasons, "\n")+"\n")
	}
	return t.flush()
}

// renderNextCommands prints the command that rolls a deployment back or, for a service, the commands that open a shell.
func renderNextCommands(out io.Writer, d *status.Deployment, service string) {
	if service == "" && d.Rollback != nil && d.Rollback.Command != "" && d.Blocker() == nil {
		fmt.Fprintf(out, "\nTo return to revision %s, run: %s\n", shortID(d.Rollback.Revision), sanitize(d.Rollback.Command))
	}
	prefix := "\n"
	for _, s := range d.Services {
		for _, r := range s.Replicas {
			if s.Name == service && r.Phase.Live() && r.ContainerID != "" {
				fmt.Fprintf(out, "%sShell    %s.%d, on %s: docker exec -it %s sh\n", prefix, s.Name, r.Slot, r.Node, status.ShellQuote(shortID(r.ContainerID)))
				prefix = ""
			}
		}
	}
}

// replicaReason returns a replica's reason, followed by its restart count and the cause of the last
// restart, if any.
func replicaReason(r status.Replica) string {
	if r.Restarts == nil {
		return r.Reason
	}
	restarts := "1 restart"
	if r.Restarts.Count > 1 {
		restarts = fmt.Sprintf("%d restarts", r.Restarts.Count)
	}
	if n := r.Restarts.OOMKills; n > 0 {
		restarts += fmt.Sprintf(" (%d OOM)", n)
	}
	text := restarts + " since " + r.Restarts.Since.UTC().Format("2006-01-02 15:04")
	if why := r.Restarts.Reason; why != "" {
		text += ": " + why
	}
	if r.Reason != "" {
		text = r.Reason + "; " + text
	}
	return text
}

func syncCell(s status.SyncAxis) cell {
	switch s {
	case status.AxisSynced:
		return cell{string(s), green}
	case status.AxisInvalid, status.AxisSuspect, status.AxisHeld:
		return cell{string(s), red}
	}
	return cell{string(s), yellow}
}

func healthCell(h status.HealthAxis) cell {
	switch h {
	case status.HealthHealthy:
		return cell{string(h), green}
	case status.HealthDegraded, status.HealthMissing:
		return cell{string(h), red}
	}
	return cell{string(h), yellow}
}

func phaseCell(p cluster.Phase) cell {
	switch p {
	case "":
		return textCell("")
	case cluster.Healthy, cluster.Running, cluster.Complete:
		return cell{string(p), green}
	case cluster.Unhealthy, cluster.Failed, cluster.Rejected, cluster.Lost:
		return cell{string(p), red}
	}
	return cell{string(p), yellow}
}

// replicaCount returns "healthy/desired", summed over the services that should keep running.
func replicaCount(d *status.Deployment) string {
	healthy, desired := 0, 0
	for _, s := range d.Services {
		if !s.Completed() || len(d.Services) == 1 {
			healthy, desired = healthy+s.Healthy, desired+s.Desired
		}
	}
	return fmt.Sprintf("%d/%d", healthy, desired)
}

// reasonCell returns a cell with the first line of a reason. Except in wide output, the line is
// truncated to maxReasonWidth characters.
func reasonCell(reason string, wide bool) cell {
	line, _, more := strings.Cut(strings.TrimSpace(reason), "\n")
	if !wide && len([]rune(line)) > maxReasonWidth {
		line, more = string([]rune(line)[:maxReasonWidth-3]), true
	}
	if more {
		line += "…"
	}
	return textCell(line)
}

func revisionText(id string, wide bool) string {
	if wide {
		return id
	}
	return shortID(id)
}

// imageText returns an image reference. Except in wide output, a digest is abbreviated.
func imageText(image string, wide bool) string {
	if name, digest, pinned := strings.Cut(image, "@sha256:"); pinned {
		return name + "@sha256:" + revisionText(digest, wide)
	}
	return image
}

func orDash(s string) string { return cmp.Or(s, "-") }

// labelWidth is the width of labels such as "Warning  " at the start of a line.
const labelWidth = 9

// hangingIndent indents every line of s except the first by width spaces.
func hangingIndent(s string, width int) string {
	return strings.ReplaceAll(strings.TrimRight(s, "\n"), "\n", "\n"+strings.Repeat(" ", width))
}

func indent(s string) string {
	return "  " + hangingIndent(s, 2)
}

// renderIgnored prints the warnings about files and, in wide output, the ignored fields. If a service is given, it prints
// only that service's fields.
func renderIgnored(out io.Writer, deployments []status.Deployment, service string, wide bool) {
	prefix := "\n"
	for i := range deployments {
		for _, f := range deployments[i].Ignored {
			otherService := service != "" && !strings.HasPrefix(f.Field+".", "services."+service+".")
			if otherService || !f.Warning && !wide {
				continue
			}
			label := "Ignored"
			if f.Warning {
				label = "Warning"
			}
			fmt.Fprint(out, prefix)
			newProblemWriter(out, wide).text(label+"  ", strings.Repeat(" ", labelWidth), ignoredLine(f.File, f.Line, f.Field, f.Message))
			prefix = ""
		}
	}
}

// ignoredLine formats an ignored field as "FILE:LINE: FIELD: MESSAGE".
func ignoredLine(file string, line int, field, message string) string {
	if line > 0 {
		file += ":" + strconv.Itoa(line)
	}
	if field != "" {
		file += ": " + field
	}
	return sanitize(file + ": " + message)
}

// maxFinishedActions is the number of finished actions that status prints for each deployment.
const maxFinishedActions = 5

// renderActions prints the pending and the last finished exec, restart, retry and rollback tags. If service is
// not empty, it omits the tags for other services.
func renderActions(out io.Writer, deployments []status.Deployment, service string) {
	prefix := "\n"
	for i := range deployments {
		finished := 0
		for _, a := range deployments[i].Actions {
			if service != "" && a.Service != "" && a.Service != service {
				continue
			}
			if a.State != status.TagPending {
				if finished++; finished > maxFinishedActions {
					continue
				}
			}
			text := fmt.Sprintf("%s by %s: %s", a.Tag, strings.Join(a.Signers, ", "), a.State)
			if a.Reason != "" {
				text += ": " + a.Reason
			}
			fmt.Fprintf(out, "%sTag      %s\n", prefix, text)
			prefix = ""
			for _, line := range [][2]string{{"Command", a.Command}, {"Approve", a.Approve}, {"Logs", a.Logs}} {
				if line[1] != "" {
					fmt.Fprintf(out, "  %-8s %s\n", line[0]+":", line[1])
				}
			}
		}
	}
}
