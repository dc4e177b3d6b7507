package show

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
)

func TestJobsWithSchedulesOff(t *testing.T) {
	for onDemand, want := range map[bool]string{true: "run/shop/mail/NAME", false: "`manual: false`"} {
		st := &status.Status{Jobs: []status.Job{{Deployment: "shop", Job: "mail", Schedule: []string{"0 4 * * * UTC"}, OnDemand: onDemand}}}
		var out strings.Builder
		if err := renderJobs(&out, st, true); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(out.String(), want) || strings.Contains(out.String(), "scheduled") {
			t.Errorf("want %q and no scheduled run in:\n%s", want, &out)
		}
	}
}
