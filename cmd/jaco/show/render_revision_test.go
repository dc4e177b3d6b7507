package show

import (
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cmd/jaco/cli"
)

func TestStatusShowsSubjectAndAge(t *testing.T) {
	st := convergedStatus()
	shop := &st.Deployments[1]
	shop.Subject = "Fix \x1b[2Jthe cart" + strings.Repeat(".", 60) + "end"
	shop.RevisionAt = time.Now().Add(-190 * time.Minute)
	want := func(deployment, output string, parts ...string) {
		t.Helper()
		var out strings.Builder
		check(t, showStatus(st, cli.Target{Deployment: deployment}, output, &out))
		for _, part := range parts {
			if text, absent := strings.CutPrefix(part, "!"); strings.Contains(out.String(), text) == absent {
				t.Errorf("want %q in:\n%s", part, &out)
			}
		}
	}
	want("", "table", "  3 hours ago  ", "Fix �[2Jthe cart.", ".…\n", "!.end", "!TARGET")
	want("", "wide", ".end\n", "TARGET")
	want("shop", "table", "\nRevision b2b2b2b2b2b2, 3 hours ago: Fix �[2Jthe cart.", ".end\n")
	want("blog", "table", "!Revision")

	shop.Target = commitC
	want("", "table", "TARGET", "c3c3c3c3c3c3")
}
