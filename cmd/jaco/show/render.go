package show

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/signing"
)

// renderStatus prints the overview of "jaco status".
func renderStatus(out io.Writer, st *status.Status, wide bool) error {
	c := st.Cluster
	line := fmt.Sprintf("%s (%s)  %d of %d nodes ready", c.Name, c.ID, c.Ready, c.Nodes)
	if c.Leader == "" {
		line += " when last known"
	}
	if c.Nodes != 1 || c.Leader == "" {
		line += ", leader " + cmp.Or(c.Leader, "none")
	}
	if len(c.Environments) > 0 {
		line += ", " + cli.DescribeEnvironments(c.Environments)
	}
	renderLabelled(out, "Cluster  ", line)
	renderWarnings(out, &c)
	renderSyncLine(out, &st.Sync)
	if invalid := st.Sync.Invalid; invalid != nil {
		terminal.Println(out, "Invalid  "+terminal.ShortID(invalid.Revision)+"  "+invalid.Reason, strings.Repeat(" ", labelWidth))
	}
	for _, r := range st.Sync.Refused {
		if r.Head == st.Sync.Head && st.Sync.Accepted != st.Sync.Head {
			text := strings.TrimRight(r.Reason, "\n") + "\nRun `jaco status sync` to see how to fix this."
			terminal.Println(out, "Refused  "+terminal.ShortID(r.Revision)+"  "+text, strings.Repeat(" ", labelWidth))
		}
	}
	for _, p := range pendingSettings(&st.Sync) {
		newProblemWriter(out, wide).text("Waiting  "+terminal.ShortID(p.Revision)+"  ", strings.Repeat(" ", labelWidth), p.Reason)
		renderNextStep(out, &p, wide)
		renderIgnoredTags(out, st.Sync.IgnoredTagsOf(p.Deployment), wide)
	}
	fmt.Fprintln(out)
	if len(st.Deployments) == 0 {
		terminal.Println(out, "No deployments. To create one, push a signed commit that adds deployments/NAME/compose.yaml.", "")
		return nil
	}
	folders := status.GroupEnvironments(st.Deployments)
	if err := renderDeploymentTable(out, slices.Concat(folders...), wide); err != nil {
		return err
	}
	renderPreviews(out, folders)
	for i := range st.Deployments {
		if len(st.Deployments[i].Interventions) > 0 {
			fmt.Fprintln(out)
			renderInterventions(out, &st.Deployments[i])
		}
	}
	writer := newProblemWriter(out, wide)
	grouped := renderPendingGroups(out, st, wide)
	for _, d := range slices.Concat(folders...) {
		problems := d.Explain()
		if grouped[d.Name] && d.Sync == status.AxisAwaitingApproval && len(problems) > 0 {
			if problems = problems[1:]; len(problems) == 0 { // renderPendingGroups prints the first
				continue
			}
		}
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
	renderReleases(out, st, "")
	renderNoBackups(out, st)
	renderSchedules(out, st)
	renderActions(out, st.Deployments, "", wide)
	renderNotes(out, st.Deployments, "")
	renderIgnored(out, st.Deployments, "", wide)
	if wide {
		renderOtherIgnoredTags(out, &st.Sync)
	}
	return nil
}

// renderNoBackups prints a note if the cluster has data, and no backups at all.
func renderNoBackups(out io.Writer, st *status.Status) {
	if len(st.Unprotected) > 0 && len(st.Backups) == 0 {
		fmt.Fprintln(out, "\nNo data is backed up. To list the data, run: jaco status backups")
	}
}

// renderPreviews prints the pull request and the address of each preview, and the number of free preview environments.
func renderPreviews(out io.Writer, folders [][]*status.Deployment) {
	prefix := "\n"
	for _, environments := range folders {
		free := 0
		for _, d := range environments {
			if d.IsFreePreview() {
				free++
			} else if d.Preview != nil && d.Preview.PullRequest != "" {
				fmt.Fprintf(out, "%sPreview  %s: %s\n", prefix, d.DisplayName(), d.Preview)
				prefix = ""
			}
		}
		if free > 0 {
			fmt.Fprintf(out, "%sPreview  %s: %d preview %s free.\n",
				prefix, environments[0].FolderName(), free, cluster.OneOrMany(free, "environment is", "environments are"))
			prefix = ""
		}
	}
}

// renderPendingGroups prints the changes that wait in several environments, with one command for each folder, and returns
// their deployments. Wide output groups nothing.
func renderPendingGroups(out io.Writer, st *status.Status, wide bool) map[string]bool {
	grouped := map[string]bool{}
	w := newProblemWriter(out, wide)
	for _, group := range st.Cluster.GroupPending(st.Sync.Pending) {
		if len(group.Changes) == 1 || wide {
			continue
		}
		fmt.Fprintln(out)
		for _, line := range group.Lines() {
			w.problem(st.Cluster.DisplayList(line.Deployments), &status.Problem{
				Summary: "commit " + terminal.ShortID(line.Revision) + " is waiting for approval",
				Details: []string{line.Reason},
			})
		}
		w.step(status.Step{Text: "To approve it", Command: group.NextStep()})
		for _, p := range group.Changes {
			renderIgnoredTags(out, st.Sync.IgnoredTagsOf(p.Deployment), wide)
			grouped[p.Deployment] = true
		}
	}
	return grouped
}

// renderWarnings prints the cluster's warnings. They are never truncated, because the user must act
// on them.
func renderWarnings(out io.Writer, c *status.Cluster) {
	for _, w := range c.Warnings {
		renderLabelled(out, "Warning  ", w)
	}
}

// renderLabelled prints a text after a label of labelWidth characters, and wraps it to fit the terminal.
func renderLabelled(out io.Writer, label, text string) {
	newProblemWriter(out, false).text(label, strings.Repeat(" ", labelWidth), text)
}

func renderSyncLine(out io.Writer, s *status.Sync) {
	line := fmt.Sprintf("%s  %s %s  accepted %s", s.State, s.Repo, s.Branch, terminal.OrDash(terminal.ShortID(s.Accepted)))
	if len(s.Signers) > 0 {
		line += " by " + strings.Join(s.Signers, ", ")
	}
	if s.Head != "" && s.Head != s.Accepted {
		line += ", head " + terminal.ShortID(s.Head)
	}
	renderLabelled(out, "Sync     ", line)
}

// renderSync prints the repository's sync state, including the changes that await approval and the
// advice for a refused head. Wide output adds earlier refusals, all ignored tags, and the git commands that approve
// without a review.
func renderSync(out io.Writer, st *status.Status, wide bool) error {
	s := &st.Sync
	renderSyncLine(out, s)
	if s.Reason != "" {
		terminal.Println(out, "Reason   "+s.Reason, strings.Repeat(" ", labelWidth))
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
		fmt.Fprintf(out, "\nInvalid  cluster.yaml at %s; the last valid version stays in force\n", terminal.ShortID(s.Invalid.Revision))
		terminal.Println(out, "  "+s.Invalid.Reason, "  ")
	}
	grouped := renderPendingGroups(out, st, wide)
	for _, p := range s.Pending {
		if grouped[p.Deployment] {
			continue
		}
		fmt.Fprintln(out)
		renderLabelled(out, "Waiting  ", fmt.Sprintf("%s at %s: %s", st.Cluster.DisplayName(p.Deployment),
			terminal.ShortID(p.Revision), p.Summary()))
		if wide && p.Reason != p.Summary() {
			renderLabelled(out, "Reason   ", p.Reason)
		}
		renderNextStep(out, &p, wide)
		if p.Review != "" && wide {
			renderCommand(out, p.Command)
		}
		for _, step := range p.Withdrawal.Steps() {
			newProblemWriter(out, wide).step(step)
		}
		renderIgnoredTags(out, s.IgnoredTagsOf(p.Deployment), wide)
	}
	for _, o := range s.Outdated {
		renderOutdated(out, &st.Cluster, o)
	}
	renderReviewAll(out, s)
	renderReleases(out, st, "")
	for _, r := range s.Refused {
		if !wide && (r.Head != s.Head || s.Accepted == s.Head) { // the branch has moved on
			continue
		}
		fmt.Fprintf(out, "\nRefused  %s  at %s (%s)\n", terminal.ShortID(r.Revision), r.At.Local().Format("2006-01-02 15:04:05"), r.Code)
		terminal.Println(out, "  "+r.Reason, "  ")
		if r.Advice != "" {
			fmt.Fprintln(out, terminal.Indent(r.Advice))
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
	fmt.Fprintf(out, "\n%s  %s\n", o.Sync, c.DisplayName(o.Deployment))
	newProblemWriter(out, false).text("  ", "  ", o.Reason)
	renderCommand(out, o.NamedStep())
}

// renderReviewAll prints the command that approves several outdated deployments at once.
func renderReviewAll(out io.Writer, s *status.Sync) {
	if len(s.Outdated) > 1 && s.Outdated[0].Review != "" {
		fmt.Fprintln(out, "\nTo review and approve all of these at once, run: "+status.ReviewCommand)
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
	colours := terminal.NewTable(out).Colours
	runs := terminal.OrDash(terminal.ShortID(d.Revision))
	if len(d.RevisionSigners) > 0 {
		runs += " (signed by " + terminal.Sanitize(strings.Join(d.RevisionSigners, ", ")) + ")"
	}
	fmt.Fprintf(out, "%s  %s  %s  runs %s, target %s, signed by %s\n", d.DisplayName(),
		terminal.Paint(string(d.Sync), syncCell(d.Sync).Colour, colours), terminal.Paint(string(d.Health), healthCell(d.Health).Colour, colours),
		runs, terminal.OrDash(terminal.ShortID(d.Target)), terminal.OrDash(strings.Join(d.Signers, ", ")))
	renderRevision(out, d)
	renderInterventions(out, d)
	if p := d.Preview; p != nil && (p.PullRequest != "" || d.Sync != status.AxisInvalid) { // the invalid revision may have a pull request
		fmt.Fprintf(out, "Preview  %s\n", d.Preview)
	}
	if d.Requests != nil {
		fmt.Fprintf(out, "Requests %s\n", d.Requests)
	}
	renderFailingPaths(out, d, service)
	for _, w := range d.Warnings {
		newProblemWriter(out, false).text("Warning  ", strings.Repeat(" ", labelWidth), w.Message)
	}
	newProblemWriter(out, wide).deployment(d, d.Explain())
	if err := renderReplicas(out, d, service, wide); err != nil {
		return err
	}
	renderNextCommands(out, d, service)
	renderActions(out, []status.Deployment{*d}, service, true)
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
		header = append(header, "CONTAINER", "ADDRESS", "DIGEST", "REASON")
	}
	t := terminal.NewTable(out, header...)
	t.MayOmit(wide, "REVISION", "IMAGE", "REPLICA")
	var reasons []string
	add := func(s *status.Service, r *status.Replica, slot, reason string) {
		row := []terminal.Cell{
			terminal.TextCell(s.Name),
			terminal.TextCell(slot),
			terminal.TextCell(r.ID),
			terminal.TextCell(r.Node),
			phaseCell(r.Phase),
			terminal.TextCell(terminal.RevisionText(r.Revision, wide)),
			terminal.TextCell(imageText(r.Image, wide)),
			terminal.TextCell(r.ContainerID),
			terminal.TextCell(r.Address),
			terminal.TextCell(status.ShortDigest(r.Digest)),
			terminal.ReasonCell(reason, wide),
		}
		if t.Add(row[:len(header)]...); reason != "" && !wide && r.Phase != cluster.Complete {
			reasons = append(reasons, strings.TrimSuffix(s.Name+"."+slot, ".")+": "+terminal.ReasonCell(reason, true).Text)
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
		t.Notes = append(t.Notes, strings.Join(reasons, "\n")+"\n")
	}
	return t.Flush()
}

// keepsOutage reports whether a deployment's default rollback leaves its failing service unchanged.
func keepsOutage(d *status.Deployment) bool {
	release, _ := d.Rollback.Release(d.Rollback.Revision)
	return d.Outage() != nil && slices.Contains(release.Kept, d.Outage().Object)
}

// renderNextCommands prints the command that rolls a deployment back or, for a service, the commands that open a shell.
func renderNextCommands(out io.Writer, d *status.Deployment, service string) {
	canRollBack := d.Rollback != nil && d.Rollback.Command != "" && d.Blocker() == nil
	if service == "" && canRollBack && !keepsOutage(d) {
		step := d.Rollback.Step("To return to revision "+terminal.ShortID(d.Rollback.Revision), d.Rollback.Revision, d.Rollback.Command)
		fmt.Fprintf(out, "\n%s\n", terminal.Sanitize(step.String()))
	}
	prefix := "\n"
	for _, s := range d.Services {
		for _, r := range s.Replicas {
			if s.Name == service && r.Phase.Live() && r.ContainerID != "" {
				fmt.Fprintf(out, "%sShell    %s.%d, on %s: docker exec -it %s sh\n", prefix, s.Name, r.Slot, r.Node, status.ShellQuote(terminal.ShortID(r.ContainerID)))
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

func syncCell(s status.SyncAxis) terminal.Cell {
	switch s {
	case status.AxisSynced:
		return terminal.Cell{Text: string(s), Colour: terminal.Green}
	case status.AxisInvalid, status.AxisSuspect, status.AxisHeld:
		return terminal.Cell{Text: string(s), Colour: terminal.Red}
	}
	return terminal.Cell{Text: string(s), Colour: terminal.Yellow}
}

func healthCell(h status.HealthAxis) terminal.Cell {
	switch h {
	case status.HealthHealthy:
		return terminal.Cell{Text: string(h), Colour: terminal.Green}
	case status.HealthDegraded, status.HealthMissing:
		return terminal.Cell{Text: string(h), Colour: terminal.Red}
	}
	return terminal.Cell{Text: string(h), Colour: terminal.Yellow}
}

func phaseCell(p cluster.Phase) terminal.Cell {
	switch p {
	case "":
		return terminal.TextCell("")
	case cluster.Healthy, cluster.Running, cluster.Complete:
		return terminal.Cell{Text: string(p), Colour: terminal.Green}
	case cluster.Unhealthy, cluster.Failed, cluster.Rejected, cluster.Lost:
		return terminal.Cell{Text: string(p), Colour: terminal.Red}
	}
	return terminal.Cell{Text: string(p), Colour: terminal.Yellow}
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

// imageText returns an image reference. Except in wide output, a digest is abbreviated.
func imageText(image string, wide bool) string {
	if name, digest, pinned := strings.Cut(image, "@sha256:"); pinned {
		return name + "@sha256:" + terminal.RevisionText(digest, wide)
	}
	return image
}

// labelWidth is the width of labels such as "Warning  " at the start of a line.
const labelWidth = 9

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
			newProblemWriter(out, wide).text(label+"  ", strings.Repeat(" ", labelWidth), terminal.IgnoredLine(f.File, f.Line, f.Field, f.Message))
			prefix = ""
		}
	}
}

// isSettled reports whether an action has succeeded, or has failed before a later action of its kind and service succeeded.
func isSettled(a status.Action, later []status.Action) bool {
	isCorrection := func(b status.Action) bool {
		return b.State == status.TagDone && b.Action == a.Action && b.Service == a.Service
	}
	return a.State == status.TagDone || a.State == status.TagFailed && slices.ContainsFunc(later, isCorrection)
}

// maxFinishedActions is the number of finished actions that status prints for each deployment.
const maxFinishedActions = 5

// renderActions prints the pending and the last finished request tags. If service is
// not empty, it omits the tags for other services. Successful tags are printed only if withDone is set.
func renderActions(out io.Writer, deployments []status.Deployment, service string, withDone bool) {
	prefix := "\n"
	for i := range deployments {
		finished := 0
		for at, a := range deployments[i].Actions {
			isOtherService := service != "" && a.Service != "" && a.Service != service
			if isOtherService || !withDone && isSettled(a, deployments[i].Actions[:at]) {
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
			fmt.Fprint(out, prefix)
			newProblemWriter(out, false).text("Tag      ", strings.Repeat(" ", labelWidth), text)
			prefix = ""
			for _, line := range [][2]string{{"Command", a.Command}, {"Approve", a.NextStep()}, {"Logs", a.Logs}} {
				if line[1] != "" {
					fmt.Fprintf(out, "  %-8s %s\n", line[0]+":", line[1])
				}
			}
		}
	}
}
