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
	const want = "  shop@prod and shop@staging wait: 1 of 2 approvals\n  wiki waits: 0 of 2 approvals\n"
	if out.String() != want {
		t.Errorf("got\n%s\nwant\n%s", &out, want)
	}
}

func TestSharedOutcomeIsInThePlural(t *testing.T) {
	for want, o := range map[string]review.Outcome{
		"a and b start with 1 approval (bob)": {State: review.Approved, Have: []string{"bob"}},
		"a and b are approved again":          {State: review.Approved, Effect: "is approved again"},
		"a and b wait: bob must approve them": {State: review.Waits, Awaited: "bob"},
		"a and b are refused: it is invalid":  {State: review.Refused, Reason: "it is invalid"},
		"a and b do not change":               {State: review.Unchanged},
	} {
		other := o
		o.Name = "a"
		other.Name = "b"
		var out strings.Builder
		RenderOutcomes(&out, []review.Outcome{o, other}, "", false)
		if got := strings.TrimSpace(out.String()); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
