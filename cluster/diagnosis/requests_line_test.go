package diagnosis

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/traffic"
)

func TestRequestsLineNamesRefusedRequests(t *testing.T) {
	for counts, want := range map[traffic.Counts]string{
		{Requests: 297}:               "minutes, 297 with status 3xx or 4xx, no server errors",
		{Requests: 10, Successes: 10}: "minutes, no server errors",
		{Requests: 10, Successes: 3, NotFound: 1, Errors: 2, Unanswered: 1, Abandoned: 2}: "minutes, " +
			"3 without a response, 2 with status 3xx or 4xx, 2 errors (20%)",
	} {
		var d status.Deployment
		addRequests(&d, []traffic.Summary{{Service: "web", Recent: counts}})
		if got := d.Requests.String(); !strings.HasSuffix(got, want) {
			t.Errorf("%+v: got %q, want the end %q", counts, got, want)
		}
	}
}
