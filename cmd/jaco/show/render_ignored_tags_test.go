package show

import (
	"io"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/signing"
)

func TestRenderIgnoredTags(t *testing.T) {
	st := convergedStatus()
	d := &st.Deployments[0]
	d.Sync = status.AxisAwaitingApproval
	st.Sync.Pending = []status.Pending{{Deployment: d.Name, Revision: commitB, Reason: "needs one more"}}
	d.IgnoredTags = []status.IgnoredTag{{Tag: "approve/all/1", Deployment: d.Name, Signer: "bob", Code: signing.IgnoredMoved, Reason: "it moves\x1b files"}}
	st.Sync.IgnoredTags = []status.IgnoredTag{d.IgnoredTags[0], {Tag: "approve/all/old", Code: signing.IgnoredUnsigned, Reason: "unknown key"}}
	for name, render := range map[string]func(io.Writer, *status.Status, bool) error{
		"overview": renderStatus, "sync": renderSync,
		"deployment": func(out io.Writer, _ *status.Status, wide bool) error { return renderDeployment(out, d, "", wide) },
	} {
		for _, wide := range []bool{false, true} {
			var out strings.Builder
			check(t, render(&out, st, wide))
			named := strings.Count(out.String(), "\n  Ignored: tag approve/all/1 by bob does not count: it moves\ufffd files\n") == 1
			listed := strings.Contains(out.String(), "\nIgnored  tag approve/all/old has no valid signature: unknown key\n")
			if !named || listed != (wide && name != "deployment") {
				t.Errorf("%s, wide %t:\n%s", name, wide, &out)
			}
		}
	}
}
