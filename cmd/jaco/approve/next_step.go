package approve

import (
	"fmt"
	"io"
	"strings"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
)

// reportSuperseded compares the statuses from before and after a review, and returns the pushed tags that can still
// start something. A node runs only the newest content, so a change that arrived during the review holds back the
// reviewed change.
func reportSuperseded(before, after *status.Status, pushed []reviewTag, out io.Writer) (current []reviewTag) {
	for _, tag := range pushed {
		newer := supersedingChange(before, after, tag)
		if newer == nil {
			current = append(current, tag)
			continue
		}
		fmt.Fprintf(out, "Your approval of %s starts nothing, because commit %.12s arrived during the review, and waits too.\n",
			tag.scope, review.Printable(newer.Revision))
		fmt.Fprintf(out, "To review it, run: %s\n", verified.ApproveCommand(tag.scope))
	}
	return current
}

// supersedingChange returns the waiting change that has replaced the change which a tag approves, or nil. The two
// statuses are from before and after the review.
func supersedingChange(before, after *status.Status, tag reviewTag) *status.Pending {
	unit, _ := cli.DeploymentIn(before.Cluster.Environments, tag.scope) // the scope was derived from a unit of this cluster
	reviewed, newer := before.Sync.PendingOf(unit), after.Sync.PendingOf(unit)
	if reviewed == nil || newer == nil || tag.infix == reapprovalInfix {
		return nil
	}
	wasApproved := newer.Base != reviewed.Base
	if wasApproved || newer.Revision == reviewed.Revision {
		return nil
	}
	return newer
}

func printFollowCommand(out io.Writer, r *clusterReviewer) {
	fmt.Fprintf(out, "To follow the result, run: %s --wait\n", strings.TrimSpace("jaco status "+r.deploymentName()))
}
