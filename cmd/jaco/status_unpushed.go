package main

import (
	"context"
	"fmt"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
)

// unpushedWarning returns a warning if dir is in a clone of a fleet repository whose branch has unpushed commits, or "".
// After a forgotten or rejected push, --wait would otherwise report the previous release as a success.
func unpushedWarning(ctx context.Context, dir, branch string) string {
	if _, err := localgit.ReadID(ctx, dir, "rev-parse", "--verify", "--quiet", "refs/heads/"+branch+":"+trustFileName); err != nil {
		return ""
	}
	count := localgit.Unpushed(ctx, dir, branch)
	if count == 0 {
		return ""
	}
	return fmt.Sprintf("Warning: this clone has %d %s on %s that %s not pushed. To deploy, run: git push",
		count, cluster.OneOrMany(count, "commit", "commits"), sanitize(branch), cluster.OneOrMany(count, "is", "are"))
}
