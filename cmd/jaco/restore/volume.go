package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/composeedit"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/cmd/jaco/worktree"
	"github.com/jaco-sh/jaco/desired"
)

func newRestoreVolume(global *cli.Flags, signer worktree.Signer) *cobra.Command {
	var backup backupFlags
	var signing *worktree.SignFlags
	cmd := &cobra.Command{
		Use:               "volume DEPLOYMENT/VOLUME [DIR]",
		ValidArgsFunction: cli.CompleteDeployment(global, cli.Volumes),
		Short:             "Write the edit that restores one volume or host path",
		Long: `Edit a clone of the fleet repository so that one volume is restored from a backup.
With --sign, also review, sign and push the edit, and wait for the result. JACO
restores into a new volume, and keeps the previous data.

The default is the newest good backup. "jaco status backups DEPLOYMENT" lists all.
Name a host path as DEPLOYMENT:/PATH; a volume will replace it.
DIR is any directory in the clone. The default is the current directory.`,
		Example: "  jaco bootstrap restore volume shop/data --sign\n" +
			"  jaco bootstrap restore volume shop@prod:/srv/db --backup 2026-12-19T03:15:02",
		Args: cli.UsageArgs(cobra.RangeArgs(1, 2)),
		RunE: func(cmd *cobra.Command, args []string) error {
			data, err := parseDataArgument(args[0])
			if err != nil {
				return err
			}
			wanted, err := backup.selector()
			if err != nil {
				return err
			}
			dir, err := cli.FleetRoot(append(args, ".")[1])
			if err != nil {
				return err
			}
			if err := signing.UpdateClone(cmd.Context(), dir); err != nil {
				return err
			}
			return cli.WithDeployment(cmd.Context(), global, &data.deployment, func(client *rpc.Client) error {
				st, err := client.Status(cmd.Context())
				if err != nil {
					return err
				}
				r, err := newVolumeRestore(st, data)
				if err != nil {
					return err
				}
				if backup.cluster == st.Cluster.ID {
					backup.cluster = ""
				}
				if err := r.choose(wanted, backup.cluster, time.Now()); err != nil {
					return err
				}
				if err := r.write(cmd.Context(), cmd.OutOrStdout(), dir, signing.Sign); err != nil {
					return err
				}
				if signing.Sign {
					return signing.SignEdits(dir, "Restore "+r.label())
				}
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "To review, sign and push the edit, run: %s\n",
					worktree.SignCommand(dir, "Restore "+r.label()))
				return err
			})
		},
	}
	backup.register(cmd)
	signing = worktree.AddSignFlags(cmd, global, signer)
	return cmd
}

// volumeRestore is the restore of one volume or host path.
type volumeRestore struct {
	status     *status.Status
	deployment *status.Deployment
	backups    *status.Backup
	choice     cli.BackupChoice
}

// newVolumeRestore finds a volume in a status. The deployment's name must be resolved.
func newVolumeRestore(st *status.Status, data dataArgument) (*volumeRestore, error) {
	i := slices.IndexFunc(st.Deployments, func(d status.Deployment) bool { return d.Name == data.deployment })
	if i < 0 {
		return nil, cli.WithHint(fmt.Errorf("there is no deployment %s", data.deployment), "To list the backups, run: jaco status backups")
	}
	r := &volumeRestore{status: st, deployment: &st.Deployments[i]}
	var names []string
	for i := range st.Backups {
		if b := &st.Backups[i]; b.Deployment == data.deployment {
			if r.backups = b; b.Volume == data.volume {
				return r, nil
			}
			names = append(names, r.label())
		}
	}
	if len(names) == 0 {
		return nil, fmt.Errorf("no volume or host path of %s is backed up (docs/data/backups.md)", r.deployment.DisplayName())
	}
	return nil, fmt.Errorf("name a volume or host path that has backups: %s", strings.Join(names, ", "))
}

func (r *volumeRestore) label() string { return r.deployment.DisplayName() + r.backups.Label() }

// choose selects the backup. There is no default if a doubt about the newest backup names an earlier backup, because
// the user may then want either.
func (r *volumeRestore) choose(wanted *desired.VolumeRestore, clusterID string, now time.Time) (err error) {
	if r.backups.File {
		return fmt.Errorf("cannot restore %s: %s", r.label(), r.backups.FileAdvice(r.deployment.DisplayName()))
	}
	if r.choice, err = cli.ChooseBackup(r.backups, wanted, clusterID, now); err != nil {
		return cli.WithHint(fmt.Errorf("cannot restore %s: %w", r.label(), err),
			"To list the backups, run: jaco status backups "+r.deployment.DisplayName())
	}
	if r.backups.CopyOf != "" {
		return fmt.Errorf("cannot restore %s in place: %s", r.label(), r.backups.CopyAdvice(r.choice.At))
	}
	doubt := r.choice.Alternative()
	if isDefault := wanted.At.IsZero() && clusterID == ""; !isDefault || doubt == nil {
		return nil
	}
	return cli.WithHint(fmt.Errorf("choose a backup of %s, because the newest may be wrong: %s", r.label(), doubt.Text),
		"To restore "+doubt.InsteadName+", run: "+cli.RestoreCommand(r.label(), doubt.Instead)+" --sign\n"+
			"To restore the newest backup, run: "+cli.RestoreCommand(r.label(), r.choice.At)+" --sign")
}

// goneNodes returns a function that reports whether a node is down or has left the cluster.
func goneNodes(st *status.Status) func(node string) bool {
	return func(node string) bool {
		return !slices.ContainsFunc(st.Nodes, func(n status.Node) bool { return n.Name == node && n.State != cluster.NodeDown })
	}
}

// write edits the clone in dir, and prints the result. If a review follows, that shows the edited files.
func (r *volumeRestore) write(ctx context.Context, out io.Writer, dir string, reviewFollows bool) error {
	if err := checkCloneIsCurrent(ctx, dir, &r.status.Sync); err != nil {
		return err
	}
	tree, err := worktree.Open(ctx, dir)
	if err != nil {
		return err
	}
	drafts, err := worktree.Drafts(tree.Files, r.status.Cluster.Environments)
	if err != nil {
		return err
	}
	edit, err := newFolderRestore(r.status, drafts, r.deployment)
	if err != nil {
		return fmt.Errorf("cannot restore %s: %w", r.label(), err)
	}
	release := compareRelease(ctx, dir, r.status, r.deployment, drafts[r.deployment.Name])
	if err := release.check(r.deployment, drafts[r.deployment.Name]); err != nil {
		return err
	}
	folder, notes, err := r.edit(edit, tree.Folder(edit.Prefix))
	if err != nil {
		return fmt.Errorf("cannot restore %s, so nothing was changed: %w", r.label(), err)
	}
	changes := tree.FolderChanges(edit.Prefix, folder)
	result, err := tree.Apply(ctx, restoreEdit(r.status, changes, drafts[r.deployment.Name]))
	if err != nil {
		return err
	}
	for _, line := range slices.Concat(r.describeBackup(), r.describeLoss(), release.notes(), []string{""}, notes) {
		fmt.Fprintln(out, terminal.Sanitize(line))
	}
	if !reviewFollows {
		for _, c := range changes {
			fmt.Fprintln(out, "Wrote", terminal.Sanitize(c.Path))
		}
	}
	if len(changes) == 0 {
		fmt.Fprintln(out, "No file was changed, because the clone already has this edit.\n"+
			"To retry a restore that has failed, change any file of the deployment.")
	} else {
		result.Print(out)
	}
	_, err = fmt.Fprintln(out)
	return err
}

// edit returns the deployment's edited folder, and a line for each setting that it has removed.
func (r *volumeRestore) edit(edit *composeedit.Restore, folder composeedit.Files) (_ composeedit.Files, notes []string, err error) {
	name := r.backups.Volume
	folder, unpinned, err := edit.Unpin(folder, name, "", goneNodes(r.status))
	if err != nil {
		return nil, nil, err
	}
	for _, service := range unpinned {
		notes = append(notes, "Unpinned service "+service+", because its node is down or removed.")
	}
	v, err := edit.Declared(folder, name)
	if err != nil {
		return nil, nil, err
	}
	remove := v.RestoreObstacles(goneNodes(r.status))
	if len(remove) > 0 {
		notes = append(notes, "Removed from the volume: "+strings.Join(remove, ", ")+".")
	}
	if slices.Contains(remove, composeedit.NameSetting) {
		notes = append(notes, "To return to the current data later, set `name: "+v.Engine+"` and `x-jaco-restore: none`.")
	}
	if slices.Contains(remove, composeedit.OptionsSetting) || slices.Contains(remove, composeedit.DriverSetting) {
		notes = append(notes, "The restored volume is on a node's own disk.")
	}
	unconfirmed := ""
	if slices.ContainsFunc(r.deployment.DataWaits, func(w verified.Verdict) bool { return w.Code == verified.RestoreUnconfirmed }) {
		unconfirmed = v.Engine // only another line confirms the restore
	}
	for _, value := range r.choice.Values {
		edit.Volumes = []composeedit.Volume{{Name: name, Value: value, Remove: remove}}
		edited, err := edit.Apply(folder)
		if err == nil {
			v, err = edit.Declared(edited, name)
		}
		if err != nil {
			return nil, nil, err
		}
		// The volume's backups show whether the cluster has used its advice for a lost volume.
		isAdvised := r.backups.Lost != nil && value == r.backups.Lost.Restore
		isUsed := slices.ContainsFunc(r.status.Volumes, func(o status.Volume) bool { return o.Engine == v.Engine && o.State != cluster.VolumePlanned })
		if (isAdvised || !isUsed) && v.Engine != unconfirmed {
			return edited, notes, nil
		}
	}
	return nil, nil, errors.New("every x-jaco-restore line for this backup has been used; choose another backup, or try again in a minute")
}

func (r *volumeRestore) describeBackup() []string {
	c := &r.choice
	selection := &desired.VolumeRestore{Started: c.At, Exact: true}
	details := "Verification: " + c.Verification.Describe() + "."
	if c.Unlisted != nil {
		selection = c.Unlisted
		details = "Status lists only some of the older backups, so this backup was not checked. " +
			"The restore fails unless the target has it."
	}
	lines := []string{r.label() + " will be restored from " + verified.DescribeSelection(selection) + "."}
	if c.Size > 0 {
		details = "Size: " + terminal.SizeText(&c.Size) + ". " + details
	}
	if c.Cluster != "" {
		details += " Made by cluster " + c.Cluster + "."
	}
	if lines = append(lines, details); c.Verification.Doubtful() {
		lines = append(lines, "Warning: this backup has not passed verification.")
	}
	if former := c.RestoreVolume(); former != "" {
		lines = append(lines, "The backup is stored under the former name "+r.status.Cluster.DisplayName(former)+".")
		if !strings.HasPrefix(former, r.deployment.Name+"/") {
			lines = append(lines, "If that folder has stricter rules, the plan names the approval or privilege that is missing.")
		}
	}
	for _, doubt := range c.Doubts {
		line := "Warning: " + doubt.Text + "."
		if !doubt.Instead.IsZero() {
			line += " For " + doubt.InsteadName + ", pass --backup " + doubt.Instead.UTC().Format(cli.SecondFormat)
		}
		lines = append(lines, line)
	}
	return lines
}

// describeLoss returns what becomes of the writes after the backup, and which other data needs attention.
func (r *volumeRestore) describeLoss() []string {
	b := r.backups
	live := slices.DeleteFunc(slices.Clone(r.status.Volumes), func(v status.Volume) bool { return !v.Live || v.Deployment != b.Deployment })
	place, node := "host path "+b.HostPath, b.Node
	var users []string
	if b.HostPath == "" {
		place = "the previous volume"
		if i := slices.IndexFunc(live, func(v status.Volume) bool { return v.Name == b.Volume }); i >= 0 {
			place, node, users = "volume "+live[i].Engine, cmp.Or(node, live[i].Node), live[i].UsedBy
		}
	}
	var lines []string
	switch {
	case b.Lost != nil || node == "":
		lines = []string{"Later writes are lost, because no node has the data."}
	case goneNodes(r.status)(node):
		lines = []string{
			fmt.Sprintf("Later writes are lost unless node %s returns. They are in %s.", node, place),
			fmt.Sprintf("If %s is only cut off, it may still serve the old data, so keep clients away from it.", node),
		}
	default:
		lines = []string{
			"Later writes will be hidden from the service.",
			fmt.Sprintf("They stay in %s on node %s.", place, node),
			"To copy them later, see docs/data/restore.md#recover-the-writes-since-the-backup",
		}
	}
	if b.HostPath != "" {
		lines = append(lines, "The volume "+b.Volume+" replaces the host path.")
	}
	for _, user := range users {
		if !strings.HasPrefix(user, b.Deployment+"/") {
			lines = append(lines, r.status.Cluster.DisplayName(user)+" keeps using the previous volume.")
		}
	}
	for i := range live {
		if v := &live[i]; v.Name != "" && v.Name != b.Volume && goneNodes(r.status)(v.Node) {
			lines = append(lines, fmt.Sprintf("%s/%s is on unreachable node %s too, and needs its own restore.", r.deployment.DisplayName(), v.Name, v.Node))
		}
	}
	return lines
}
