package show

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/desired"
)

const backupsCommand = "backups"

// newBackups returns the command "status backups".
func newBackups(global *cli.Flags, flags *statusFlags) *cobra.Command {
	cmd := newUnreservedSubcommand(global, flags, backupsCommand, "Show the state of backups, or list each backup of a deployment", RenderBackups,
		func(s *status.Status) any { return withRestoreLines(s.Backups) })
	cmd.Use, cmd.Args = "backups [DEPLOYMENT]", cli.UsageArgs(cobra.MaximumNArgs(1))
	summarize := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return summarize(cmd, args)
		}
		if flags.watch || flags.wait || flags.exitCode || flags.revision != "" {
			return cli.Usagef("--watch, --wait, --revision and --exit-code cannot be used with `status backups %s`", args[0])
		}
		if err := cli.CheckOutput(flags.output); err != nil {
			return err
		}
		return cli.WithDeployment(cmd.Context(), global, &args[0], func(client *rpc.Client) error {
			st, err := client.Status(cmd.Context())
			if err != nil {
				return err
			}
			addBackupLogs(cmd.Context(), client, st, flags.output)
			return ListBackups(cmd.OutOrStdout(), st, args[0], flags.output)
		})
	}
	return cmd
}

// withRestoreLines sets the Restore field of each backup, which shows the user how to restore that
// backup.
func withRestoreLines(volumes []status.Backup) []status.Backup {
	for i := range volumes {
		for k := range volumes[i].Entries {
			e := &volumes[i].Entries[k]
			e.Restore = restoreLine(&volumes[i], e.At, e.Cluster)
		}
	}
	return volumes
}

// restoreLine returns the line to add to a compose file to restore exactly one backup. For a backup
// of the cluster state, it returns a command instead. The time in the line includes seconds,
// because another backup may still start in the same minute.
func restoreLine(b *status.Backup, at time.Time, clusterID string) string {
	layout := cli.SecondFormat
	if slices.ContainsFunc(b.Entries, func(e status.BackupEntry) bool { return e.At.Unix() == at.Unix() && !e.At.Equal(at) }) {
		layout += ".999999999"
	}
	started, target := at.UTC().Format(layout), b.Target
	if len(b.Entries) > 0 && b.Entries[0].Target != "" { // all entries are in one target
		target = b.Entries[0].Target
	}
	source := "from: " + target
	i := slices.IndexFunc(b.Entries, func(e status.BackupEntry) bool { return e.Cluster == clusterID && e.At.Equal(at) })
	if i >= 0 && b.Entries[i].NeedsFormerName {
		source += ", volume: " + b.Entries[i].FormerName
	}
	switch {
	case b.Deployment == cluster.StateBackup && clusterID != "":
		return "jaco bootstrap restore --before " + started + " --cluster " + clusterID + " --target FILE"
	case b.Deployment == cluster.StateBackup:
		return "jaco bootstrap restore --before " + started + " --target FILE"
	case clusterID != "":
		return fmt.Sprintf("x-jaco-restore: {backup: %q, exact: true, %s, cluster: %q}", started, source, clusterID)
	}
	return fmt.Sprintf("x-jaco-restore: {backup: %q, exact: true, %s}", started, source)
}

// ListBackups prints every backup of one deployment.
func ListBackups(out io.Writer, st *status.Status, deployment, format string) error {
	c := &st.Cluster
	volumes := withRestoreLines(slices.DeleteFunc(st.Backups, func(b status.Backup) bool { return b.Deployment != deployment }))
	if len(volumes) == 0 {
		if _, err := cli.SelectTarget(st, cli.Target{Deployment: deployment}); err != nil && deployment != cluster.StateBackup {
			return err
		}
		volumes = []status.Backup{}
	}
	if encoded, err := cli.EncodeOutput(out, format, volumes); encoded {
		return err
	}
	unprotected := slices.DeleteFunc(st.Unprotected, func(u status.Unprotected) bool { return u.Deployment != deployment })
	if err := renderBackupSummary(out, c, volumes, unprotected, format == "wide"); err != nil {
		return err
	}
	if !slices.ContainsFunc(volumes, func(b status.Backup) bool { return len(b.Entries) > 0 }) {
		return nil
	}
	fmt.Fprintln(out)
	columns := []string{"VOLUME", "TIME", "SIZE", "CLUSTER", "VERIFICATION", "KEPT UNTIL", "REASON"}
	showsLines := format == "wide" || deployment == cluster.StateBackup
	if showsLines {
		columns = append(columns, "RESTORE")
	}
	t := terminal.NewTable(out, columns...)
	t.MayOmit(format == "wide", "VERIFICATION", "REASON", "KEPT UNTIL", "CLUSTER", "SIZE")
	for i := range volumes {
		b := &volumes[i]
		for _, e := range b.Entries {
			size := "" // unknown in the records of earlier releases
			if e.Size > 0 {
				size = terminal.SizeText(&e.Size)
			}
			row := []terminal.Cell{
				terminal.TextCell(c.DisplayName(cmp.Or(e.FormerName, b.Deployment+"/"+b.Volume))),
				terminal.TextCell(terminal.TimeText(&e.At)),
				terminal.TextCell(size),
				terminal.TextCell(cmp.Or(e.Cluster, "this")),
				terminal.TextCell(e.Verification.Describe()),
				terminal.TextCell(terminal.TimeText(e.KeepUntil)),
				terminal.TextCell(e.Reason),
				terminal.TextCell(e.Restore),
			}
			t.Add(row[:len(columns)]...)
		}
	}
	if err := t.Flush(); err != nil {
		return err
	}
	for i := range volumes {
		printRestoreCommand(out, c, &volumes[i])
	}
	if deployment != cluster.StateBackup {
		fmt.Fprintln(out, "To restore only a table or some files, and keep newer writes, see docs/data/restore.md")
	}
	return nil
}

// printRestoreCommand prints the command that restores a volume, if the volume has backups.
func printRestoreCommand(out io.Writer, c *status.Cluster, b *status.Backup) {
	if b.Lost != nil && !b.Lost.Listed {
		terminal.Println(out, terminal.Sanitize(fmt.Sprintf("The list may lack the newest backups of %s/%s: %s.", c.DisplayName(b.Deployment), b.Volume, b.Lost.Advice)), "  ")
	}
	label := terminal.Sanitize(c.DisplayName(b.Deployment) + b.Label())
	if b.Deployment == cluster.StateBackup || len(b.Entries) == 0 {
		return
	}
	if b.File {
		fmt.Fprintf(out, "\nTo restore %s: %s\n", label, terminal.Sanitize(b.FileAdvice(c.DisplayName(b.Deployment))))
		return
	}
	if b.CopyOf != "" {
		advice := terminal.Sanitize(b.CopyAdvice(b.Entries[0].At))
		fmt.Fprintf(out, "\nTo restore %s, with the time of any backup, %s\n", label, advice)
		return
	}
	if len(b.Kept) >= cluster.MaxKeptBackups {
		fmt.Fprintf(out, "\nOnly some older backups of %s are listed. A time without seconds selects the newest stored "+
			"backup up to that minute.\n", label)
	}
	command := "jaco bootstrap restore volume " + status.ShellQuote(label)
	intro := "To restore " + label + ", run this in a clone, with the time of any backup:"
	choice, err := cli.ChooseBackup(b, &desired.VolumeRestore{}, "", time.Now())
	switch doubt := choice.Alternative(); {
	case err != nil:
		command += " --backup TIME"
	case b.Lost != nil: // the advised backup may be from another cluster or volume
	case doubt != nil:
		intro = fmt.Sprintf("The newest backup of %s may be wrong: %s. To restore %s, run:",
			label, doubt.Text, doubt.InsteadName)
		command = cli.RestoreCommand(label, doubt.Instead)
	default:
		command = cli.RestoreCommand(label, choice.At)
	}
	fmt.Fprintf(out, "\n%s\n  %s\n", intro, terminal.Sanitize(command))
}

// RenderBackups prints one line per volume. Wide output also shows how to restore each backup.
func RenderBackups(out io.Writer, st *status.Status, wide bool) error {
	c := &st.Cluster
	if err := renderBackupSummary(out, c, st.Backups, st.Unprotected, wide); err != nil {
		return err
	}
	if !wide {
		if slices.ContainsFunc(st.Backups, func(b status.Backup) bool { return b.Deployment != cluster.StateBackup && len(b.Entries) > 0 }) {
			terminal.Println(out, "To restore a backup, run this in a clone: jaco bootstrap restore volume DEPLOYMENT/VOLUME", "  ")
		}
		return nil
	}
	for i := range st.Backups {
		b := &st.Backups[i]
		for k, at := range b.Kept {
			if k == 0 {
				fmt.Fprintf(out, "\nThe lines that select a backup of %s/%s:\n", c.DisplayName(b.Deployment), b.Volume)
			}
			line := restoreLine(b, at, "")
			if slices.ContainsFunc(b.Entries, func(e status.BackupEntry) bool {
				return e.Cluster == "" && e.At.Equal(at) && e.Verification == cluster.VerificationFailed
			}) {
				line += "  # failed verification"
			}
			fmt.Fprintln(out, "  "+line)
		}
		printRestoreCommand(out, c, b)
	}
	return nil
}

// backupStateText returns the word for a backup state in tables.
func backupStateText(state status.BackupState) string {
	switch state {
	case status.BackupWaits:
		return "waiting"
	case status.BackupUnproved:
		return "unverified"
	default:
		return string(state)
	}
}

// renderBackupSummary prints one line per volume and host path, followed by the warnings.
func renderBackupSummary(out io.Writer, c *status.Cluster, volumes []status.Backup, unprotected []status.Unprotected, wide bool) error {
	if len(volumes)+len(unprotected) == 0 {
		_, err := fmt.Fprintln(out,
			"Nothing is backed up. Add a target under `backup.targets` in cluster.yaml (docs/data/backups.md).")
		return err
	}
	t := terminal.NewTable(out, "VOLUME", "NODE", "TARGET", "STATE", "LAST", "DURATION", "SIZE", "ADDED", "VERIFIED", "NEXT", "REASON")
	t.MayOmit(wide, "LAST", "SIZE", "NODE", "TARGET", "VERIFIED", "NEXT", terminal.ReasonColumn, "DURATION", "ADDED")
	for i := range volumes {
		b := &volumes[i]
		took, size, added, verified := "", "", "", terminal.TimeText(b.ProvedAt)
		if b.BeganAt != nil && b.EndedAt != nil {
			took = b.EndedAt.Sub(*b.BeganAt).Round(time.Second).String()
		}
		if b.SavedAt != nil {
			size, added = terminal.SizeText(&b.Size), terminal.SizeText(&b.Added)
		}
		if b.Verification.Passed() {
			verified += " (" + b.Verification.Describe() + ")"
		}
		label := c.DisplayName(b.Deployment) + b.Label()
		t.Add(
			terminal.TextCell(label),
			terminal.TextCell(b.Node),
			terminal.TextCell(b.Target),
			terminal.TextCell(backupStateText(b.State)),
			terminal.TextCell(terminal.TimeText(b.SavedAt)),
			terminal.TextCell(took),
			terminal.TextCell(size),
			terminal.TextCell(added),
			terminal.TextCell(verified),
			terminal.TextCell(terminal.TimeText(b.Next)),
			t.Reason(label, b.Reason),
		)
	}
	for _, u := range unprotected {
		none := terminal.TextCell("")
		t.Add(
			terminal.TextCell(c.DisplayName(u.Deployment)+u.Label()),
			terminal.TextCell(strings.Join(u.Nodes, ",")),
			none,
			terminal.Cell{Text: status.NoBackup, Colour: terminal.Yellow},
			terminal.TextCell(terminal.TimeText(u.SavedAt)),
			none,
			none,
			none,
			none,
			none,
			none,
		)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	printBackupAdvice(out, unprotected)
	for i := range volumes {
		b := &volumes[i]
		for _, w := range b.OtherWarnings() {
			newProblemWriter(out, false).text("warning: ", "  ", fmt.Sprintf("%s/%s: %s", c.DisplayName(b.Deployment), b.Volume, w))
		}
	}
	return nil
}

// renderBackupRequests prints one line per request and volume.
func renderBackupRequests(out io.Writer, st *status.Status, wide bool) error {
	c := &st.Cluster
	if len(st.BackupRequests) == 0 {
		_, err := fmt.Fprintln(out, "No backup requests. To request a backup, run: jaco audit review DEPLOYMENT --backup --sign")
		return err
	}
	t := terminal.NewTable(out, "VOLUME", "REQUEST", "SIGNER", "NODE", "STATE", "SAVED", "KEPT UNTIL", "REASON")
	t.MayOmit(wide, "SAVED", "SIGNER", "REQUEST", "KEPT UNTIL", "NODE", terminal.ReasonColumn)
	for i := range st.BackupRequests {
		b := &st.BackupRequests[i]
		request := b.Tag
		if request == "" {
			request = fmt.Sprintf("%s %.12s", cluster.BeforeUpdate, b.Revision)
		}
		t.Add(
			terminal.TextCell(c.DisplayName(b.Deployment+"/"+b.Volume)),
			terminal.TextCell(request),
			terminal.TextCell(b.Signer),
			terminal.TextCell(b.Node),
			terminal.TextCell(string(b.State)),
			terminal.TextCell(terminal.TimeText(b.SavedAt)),
			terminal.TextCell(terminal.TimeText(b.KeepUntil)),
			t.Reason(c.DisplayName(b.Deployment+"/"+b.Volume), b.Reason),
		)
	}
	return t.Flush()
}
