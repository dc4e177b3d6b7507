package approve

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/review"
)

func TestSameReasonIsPrintedOnce(t *testing.T) {
	var out strings.Builder
	RenderOutcomes(&out, []review.Outcome{
		{Name: "shop@prod", State: review.Waits, Reason: "1 of 2 approvals"},
		{Name: "shop@staging", State: review.Waits, Reason: "1 of 2 approvals"},
		{Name: "wiki", State: review.Waits, Reason: "0 of 2 approvals"},
	}, "", false)
	const want = "  each of shop@prod, shop@staging waits: 1 of 2 approvals\n  wiki waits: 0 of 2 approvals\n"
	if out.String() != want {
		t.Errorf("got\n%s\nwant\n%s", &out, want)
	}
}
