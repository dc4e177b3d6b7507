package imagetags

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/gitsync/images"
)

// previewFlags holds the flags of "jaco bootstrap images" that concern previews.
type previewFlags struct {
	isSet       bool // the command has --preview
	pullRequest uint64
	close       string
	ttl         time.Duration
}

func (f *previewFlags) addTo(cmd *cobra.Command) {
	cmd.Flags().Uint64Var(&f.pullRequest, "preview", 0, "with --set or --close, the `number` of a pull request")
	cmd.Flags().StringVar(&f.close, "close", "", "with --preview, close the preview of this `deployment`, and delete its data")
	cmd.Flags().DurationVar(&f.ttl, "preview-ttl", 72*time.Hour, "close previews that have had no update for this long; 0 keeps them")
}

func (f *previewFlags) check(sets, promotes bool) error {
	switch {
	case f.ttl < 0:
		return cli.Usagef("--preview-ttl must not be negative")
	case !f.isSet && f.close != "":
		return cli.Usagef("--close requires --preview")
	case !f.isSet:
	case f.pullRequest == 0:
		return cli.Usagef("--preview must be the number of a pull request")
	case promotes || sets == (f.close != ""):
		return cli.Usagef("--preview requires either --set or --close")
	case f.close != "" && desired.CheckName(f.close) != nil:
		return cli.Usagef("invalid --close %q: name the deployment without an environment", f.close)
	}
	return nil
}

func (f *previewFlags) setAction(all []images.Assignment, order uint64) (imagesAction, error) {
	if slices.ContainsFunc(all, func(a images.Assignment) bool { return a.Target != images.Target{Folder: all[0].Target.Folder} }) {
		return nil, cli.Usagef("with --preview, each --set must name the same deployment, without an environment")
	}
	return func(ctx context.Context, u *images.Updater) (*images.Report, error) {
		return u.SetPreview(ctx, f.pullRequest, all, order)
	}, nil
}

func (f *previewFlags) closeAction(order uint64) imagesAction {
	return func(ctx context.Context, u *images.Updater) (*images.Report, error) {
		return u.ClosePreview(ctx, f.pullRequest, f.close, order)
	}
}

// afterExpiry returns an action that first closes the expired previews, and prints them.
func (f *previewFlags) afterExpiry(action imagesAction, out io.Writer) imagesAction {
	if f.ttl == 0 {
		return action
	}
	return func(ctx context.Context, u *images.Updater) (*images.Report, error) {
		expired, err := u.ExpirePreviews(ctx, f.ttl)
		if err != nil {
			return nil, err
		}
		for _, p := range expired {
			fmt.Fprintf(out, "Preview %d in %s has expired, after no update for %s.\n", p.PullRequest, p.Target, f.ttl)
		}
		return action(ctx, u)
	}
}

// describe returns a line about the result of --preview.
func (f *previewFlags) describe(p *images.Preview, waits bool) string {
	switch isClosing := f.close != ""; {
	case p.State == images.PreviewOpen && isClosing:
		return fmt.Sprintf("Superseded: preview %d stays in %s, because a later build has updated it.", p.PullRequest, p.Target)
	case p.State == images.PreviewOpen && waits:
		return fmt.Sprintf("Preview %d does not run this build until the waiting change of %s is approved.", p.PullRequest, p.Target)
	case p.State == images.PreviewOpen && !p.IsConfirmed:
		return strings.TrimSuffix(fmt.Sprintf("Preview %d uses %s once the cluster accepts the commit: %s", p.PullRequest, p.Target, p.URL), ": ")
	case p.State == images.PreviewOpen:
		return strings.TrimSuffix(fmt.Sprintf("Preview %d uses %s: %s", p.PullRequest, p.Target, p.URL), ": ")
	case !isClosing:
		return fmt.Sprintf("Superseded: a later run has asked to close preview %d. To open it again, start a new build.", p.PullRequest)
	case !p.IsConfirmed:
		return fmt.Sprintf("Preview %d closes once the cluster accepts the commit. To check that, run: jaco status", p.PullRequest)
	case !p.WasRunning:
		return fmt.Sprintf("Preview %d is closed.", p.PullRequest)
	case waits:
		return fmt.Sprintf("Preview %d keeps running in %s until the waiting change is approved.", p.PullRequest, p.Target)
	}
	return fmt.Sprintf("Preview %d is closed, and no longer uses %s.", p.PullRequest, p.Target)
}

// previewResult is the output of --preview with --output.
type previewResult struct {
	PullRequest uint64              `json:"pull_request"`
	State       images.PreviewState `json:"state"`
	Deployment  string              `json:"deployment"`
	Environment string              `json:"environment"`
	URL         string              `json:"url"`
	Revision    string              `json:"revision"` // "" in a dry run
	Waits       bool                `json:"waits,omitempty"`
}

// newPreviewResult returns nil for a run without --preview.
func newPreviewResult(report *images.Report) *previewResult {
	p := report.Preview
	if p == nil {
		return nil
	}
	result := &previewResult{PullRequest: p.PullRequest, State: p.State, Deployment: p.Target.String(), Environment: p.Target.Environment, URL: p.URL}
	result.Waits = len(report.Waiting) > 0
	if !report.Revision.IsZero() {
		result.Revision = report.Revision.String()
	}
	return result
}
