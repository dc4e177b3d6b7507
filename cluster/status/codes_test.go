package status

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
)

// submatches returns the first group of each match of a pattern in a file, from the given heading on.
func submatches(t *testing.T, file, heading, pattern string) (found []string) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(text), heading)
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(section, -1) {
		found = append(found, match[1])
	}
	if len(found) == 0 {
		t.Fatalf("%s has no match for %s", file, pattern)
	}
	return found
}

// TestCodesAreDocumented compares the table of reason codes with the values that codes.go and the records define.
func TestCodesAreDocumented(t *testing.T) {
	declared := slices.Concat(
		submatches(t, "codes.go", "", `Code = "(.*?)"`),
		submatches(t, "../reason.go", "", `(?:Service|Replica)Reason = "(.*?)"`),
		[]string{string(CodeNodeStopping), string(CodeNoEngine), string(CodeDiskFull), string(CodeDiskLow), string(CodeNodeSilent)},
		[]string{string(CodeDataLost), string(CodeDataNodeDown), string(CodeDataNodeRemoved), string(CodeFailingRequests)},
		[]string{string(CodeMissingURLs)},
	)
	documented := submatches(t, "../../docs/reference/states.md", "| Subject | Codes |", "`([a-z-]+)`(?:,| \\|)")
	documented = slices.DeleteFunc(documented, func(code string) bool { return code == "kind" }) // in the text below the table
	slices.Sort(declared)
	slices.Sort(documented)
	if diff := cmp.Diff(slices.Compact(declared), documented); diff != "" {
		t.Errorf("the codes and docs/reference/states.md differ (-code +docs):\n%s", diff)
	}
}

func TestReplicaCode(t *testing.T) {
	other := func(r cluster.Replica) cluster.Replica {
		r.Reason, r.ReasonCode = r.Reason+"; and more", cluster.ReplicaOther
		return r
	}
	for want, r := range map[Code]cluster.Replica{
		"":                {Phase: cluster.Healthy},
		CodePullFailed:    {Phase: cluster.Preparing, Reason: cluster.WaitsForCutover, ReasonCode: cluster.ReplicaPullFailed},
		CodeNodeDown:      {Phase: cluster.Lost, Reason: "node n1 is down"},
		CodeCutover:       other(cluster.Replica{Phase: cluster.Preparing, Reason: cluster.WaitsForCutover}),
		CodeSharedNetwork: other(cluster.Replica{Phase: cluster.Preparing, Reason: cluster.WaitsForSharedNetwork}),
		CodeStartDelayed:  other(cluster.Replica{Phase: cluster.Preparing}),
		CodeStartFailed:   other(cluster.Replica{Phase: cluster.Failed}),
		CodeExited:        other(cluster.Replica{Phase: cluster.Failed, StartedAt: time.Unix(1, 0)}),
		CodeInterrupted:   other(cluster.Replica{Phase: cluster.Failed, Drift: true}),
		CodeUnhealthy:     other(cluster.Replica{Phase: cluster.Unhealthy}),
		CodeRejected:      other(cluster.Replica{Phase: cluster.Rejected}),
	} {
		if got := ReplicaCode(&r); got != want {
			t.Errorf("%s %q: got the code %q, want %q", r.Phase, r.Reason, got, want)
		}
	}
}

func TestWarningAboutTag(t *testing.T) {
	refusal := Warning{Code: CodeTagRefused, Tag: "rollback/shop/10", Message: "the tag rollback/shop/10 was refused"}
	c := Cluster{Warnings: []string{refusal.Message}, WarningDetails: []Warning{refusal}}
	if got := c.WarningAboutTag("rollback/shop/1"); got != "" {
		t.Errorf("got the warning of another tag: %s", got)
	}
	if c.WarningAboutTag("rollback/shop/10") == "" {
		t.Errorf("found no warning in %+v", c)
	}
}
