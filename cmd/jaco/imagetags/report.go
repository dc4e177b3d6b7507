package imagetags

import (
	"fmt"
	"io"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/gitsync/images"
)

// print prints the report. It returns an error that lists the images that could not be checked.
func (f *imagesFlags) print(out io.Writer, report *images.Report) error {
	if len(report.Changes) > 0 {
		t := terminal.NewTable(out, "DEPLOYMENT", "IMAGE", "FROM", "TO")
		for _, c := range report.Changes {
			t.Add(terminal.Cell{Text: c.Deployment}, terminal.Cell{Text: c.Image}, terminal.Cell{Text: shortTag(c.From)}, terminal.Cell{Text: shortTag(c.To)})
		}
		if err := t.Flush(); err != nil {
			return err
		}
	}
	for _, s := range report.Superseded {
		fmt.Fprintln(out, describeSuperseded(s))
	}
	for _, p := range report.NotAllowed {
		fmt.Fprintf(out, "The bot may not release %s. In their clone, a person runs: jaco audit review %[1]s --promote-from %s --sign\n", p.Target(), p.From)
	}
	switch {
	case len(report.Changes) == 0 && f.polls():
		fmt.Fprintln(out, "No newer images found.")
	case f.dryRun:
		fmt.Fprintln(out, "Dry run: nothing was pushed.")
	case len(report.Commits) == 0 && report.Preview == nil && !report.Revision.IsZero():
		fmt.Fprintf(out, "Nothing to push: the tags were last changed in %s.\n", report.Revision.Short())
	}
	if n := report.Untracked; n > 0 {
		fmt.Fprintf(out, "Skipped %d %s without x-jaco-update.\n", n, cluster.OneOrMany(n, "image", "images"))
	}
	for _, commit := range report.Commits {
		fmt.Fprintf(out, "Pushed %s to %s\n", commit.Short(), f.branch)
	}
	for _, tag := range report.Tags {
		fmt.Fprintf(out, "Pushed the tag %s, because the bot's earlier commits were waiting\n", tag)
	}
	if report.Preview != nil {
		fmt.Fprintln(out, f.preview.describe(report.Preview, len(report.Waiting) > 0))
	}
	for _, waiting := range report.Waiting {
		fmt.Fprintln(out, terminal.Sanitize(waiting))
	}
	if report.Doubt != "" {
		fmt.Fprintln(out, "Warning:", report.Doubt)
	}
	if len(report.Problems) == 0 {
		return nil
	}
	var text strings.Builder
	for _, p := range report.Problems {
		fmt.Fprintf(&text, "\n  %s", p.Deployment)
		if p.Image != "" {
			fmt.Fprintf(&text, ": %s", p.Image)
		}
		fmt.Fprintf(&text, ": %s", strings.ReplaceAll(p.Err.Error(), "\n", "\n    "))
	}
	return fmt.Errorf("could not check for newer images:%s", text.String())
}

// shortTag abbreviates the digest in an image tag. It returns "-" for an empty value.
func shortTag(value string) string {
	tag, digest, found := strings.Cut(value, "@sha256:")
	switch {
	case value == "":
		return "-"
	case !found:
		return value
	}
	return tag + "@" + digest[:min(len(digest), 12)]
}

// describeSuperseded explains why a variable keeps its tag.
func describeSuperseded(s images.Superseded) string {
	kept := fmt.Sprintf("Superseded: %s/%s keeps %s", s.Deployment, s.Variable, s.Tag)
	switch {
	case s.LowerVersion != "":
		return fmt.Sprintf("%s, which is newer than %s. To go back, add --allow-downgrade.", kept, s.LowerVersion)
	case images.IsTime(s.Order):
		return kept + ", which is from a later build."
	}
	return fmt.Sprintf("%s from build %d, which is newer than build %d.\n"+
		"If your CI has restarted its counter, pass the time of the pipeline's event to --order instead.", kept, s.NewerOrder, s.Order)
}
