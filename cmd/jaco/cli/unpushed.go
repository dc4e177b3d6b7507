package cli

import (
	"context"
	"fmt"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
)

// UnpushedWarning returns a warning if dir is in a clone of a fleet repository whose branch has unpushed commits, or "".
// After a forgotten or rejected push, --wait would otherwise report the previous release as a success.
func UnpushedWarning(ctx context.Context, dir, branch string) string {
	if _, err := localgit.ReadID(ctx, dir, "rev-parse", "--verify", "--quiet", "refs/heads/"+branch+":"+TrustFile); err != nil {
		return ""
	}
	count := localgit.Unpushed(ctx, dir, branch)
	if count == 0 {
		return ""
	}
	return fmt.Sprintf("Warning: this clone has %d %s on %s that %s not pushed. To deploy, run: git push",
		count, cluster.OneOrMany(count, "commit", "commits"), terminal.Sanitize(branch), cluster.OneOrMany(count, "is", "are"))
}
