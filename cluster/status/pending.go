package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

// pendingChanges returns the changes that wait for approval, sorted by unit. They include the
// changes of unsigned commits at the head, which are newer than the view.
func pendingChanges(in Input) []signing.Pending {
	if in.View == nil {
		return nil
	}
	stored := in.Snapshot.Sync()
	if len(stored.Unsigned) == 0 || stored.State != cluster.SyncSynced || stored.Head == in.View.Commit {
		return in.View.Pending
	}
	all := slices.Concat(stored.Unsigned, in.View.Pending)
	slices.SortStableFunc(all, func(a, b signing.Pending) int { return strings.Compare(a.Unit, b.Unit) })
	return slices.CompactFunc(all, func(a, b signing.Pending) bool { return a.Unit == b.Unit })
}

func pendingStatus(p signing.Pending) Pending {
	var unsigned []string
	for _, commit := range p.Unsigned {
		unsigned = append(unsigned, hashText(commit))
	}
	return Pending{
		Deployment: p.Unit, Revision: hashText(p.Revision), Have: emptyNotNil(p.Have), Need: p.Need,
		Eligible: emptyNotNil(p.Eligible), Command: p.Command, Reason: p.Reason, ProposedBy: p.ProposedBy,
		Unsigned: unsigned, Invalid: p.Invalid,
	}
}

// approvalReason returns the reason shown for a deployment that is waiting for approval. It names
// the change and the missing approvals, followed by the approval command on its own line.
func approvalReason(p signing.Pending) string {
	text := fmt.Sprintf("commit %s is waiting for approval: %s", p.Revision.Short(), p.Reason)
	if p.Command != "" {
		text += "\n" + p.Command
	}
	return text
}

// emptyTree is the ID that git gives to a folder without files.
const emptyTree = "4b825dc642cb6eb9a060e54bf8d69288fbee4904"

// reviewCommand returns the shell command that shows a waiting change, or "". It has full hashes,
// because git prefers a tag to an abbreviated hash of the same spelling. Its options keep renames and
// .gitattributes from hiding lines, and cat -v does the same for terminal escape codes.
func reviewCommand(view *verified.View, p signing.Pending) string {
	folder, _ := view.Locate(p.Unit)
	paths := ShellQuote("deployments/" + folder)
	switch {
	case p.Invalid || p.Command == "" || p.Unit == signing.ReanchorUnit:
		return ""
	case p.Unit == signing.TrustUnit:
		paths = "trust.yaml keys"
	case p.Unit == signing.ClusterUnit:
		paths = "cluster.yaml clusters"
	}
	diff := func(base, paths string) string {
		return fmt.Sprintf(`git -C "$(git rev-parse --show-toplevel)" diff --no-renames --text %s %s -- %s | cat -v`, base, p.Revision, paths)
	}
	command := "git fetch origin && " + diff(cmp.Or(hashText(view.Approved[p.Unit]), emptyTree), paths)
	if p.Unit == signing.ClusterUnit && view.OwnClusterFile {
		// Without the environment's own file, cluster.yaml applies again, and nobody has approved its lines.
		command += fmt.Sprintf(" && { git cat-file -e %s:%s 2>/dev/null || %s; }",
			p.Revision, signing.ClusterFilePath(view.Environments[0]), diff(emptyTree, "cluster.yaml"))
	}
	return command
}
