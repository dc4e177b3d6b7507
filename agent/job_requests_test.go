package agent

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// TestUnrequestedRunsAreRejected checks guarantee G1 for job runs. Whatever the leader assigns, a
// job without a schedule runs only for a tag that this node has verified.
func TestUnrequestedRunsAreRejected(t *testing.T) {
	good, bad, other, early := cluster.RunID{1}, cluster.RunID{2}, cluster.RunID{3}, cluster.RunID{4}
	snapshot := fakeSnapshot{requests: map[cluster.RunID]cluster.TagRequest{
		good: {Deployment: "shop", Job: "web", Signer: "alice"}, bad: {Deployment: "shop", Job: "web", Signer: "mallory", Tag: "run/shop/web/1"},
		other: {Deployment: "shop", Job: "db", Signer: "alice"}, early: {Deployment: "shop", Job: "web", Signer: "bob"},
	}}
	agent := &Agent{Deps: Deps{RequestDeps: RequestDeps{VerifyTag: func(q *cluster.TagRequest) error {
		if q.Signer == "bob" {
			return fmt.Errorf("%w: it is from tomorrow", ErrTooEarly)
		}
		if q.Signer != "alice" {
			return errors.New("nobody knows mallory")
		}
		return nil
	}}}}
	const later = "later"
	for _, tt := range []struct {
		what      string
		request   cluster.RunID
		scheduled bool
		want      string // the outcome's prefix, or "" if the run starts
	}{
		{"requested", good, false, ""},
		{"scheduled", cluster.RunID{}, true, ""},
		{"requested, with a schedule", good, true, ""},
		{"neither", cluster.RunID{}, false, `"job shop/web has no schedule, and no tag requests this run" event=leader-misbehaviour`},
		{"no such request", cluster.RunID{9}, false, `"no tag requests this run of job shop/web" event=leader-misbehaviour`},
		{"a request for another job", other, true, `"no tag requests this run of job shop/web" event=leader-misbehaviour`},
		{"tag dated in the future", early, false, later},
		{"tag that this node does not accept", bad, true, `"this node does not accept the tag run/shop/web/1 for job shop/web: nobody knows mallory" event=` + "\n"},
	} {
		t.Run(tt.what, func(t *testing.T) {
			s := newScene()
			d := shop("1", 1)
			d.Services[0].Job, d.Services[0].OnDemand = true, true
			if tt.scheduled {
				d.Services[0].Schedules = []desired.Schedule{{Cron: "0 0 * * *"}}
			}
			s.view = accepted(rev1, d, nil)
			r := replica("a", cluster.Assigned)
			r.Request = tt.request
			s.assign(r)
			l := &loop{Agent: agent, memory: s.memory}
			s.refused = l.refusedRuns(snapshot, &s.input, nil)
			created := map[string]*engine.Container{r.ID: {Status: engine.StatusCreated}}
			if got := l.refusedRuns(snapshot, &s.input, created); got[r.ID] != s.refused[r.ID] {
				t.Errorf("with a container that has not started, the refusal is %+v, want %+v", got[r.ID], s.refused[r.ID])
			}
			got := diff(&s.input).String()
			if tt.want == later {
				if strings.Contains(got, "start a") || strings.Contains(got, "outcome a") || !strings.Contains(got, "it is from tomorrow") {
					t.Errorf("plan\n%s\nwant it to wait", got)
				}
				return
			}
			if tt.want == "" && !strings.Contains(got, "start a") || tt.want != "" && (strings.Contains(got, "start a") || !strings.Contains(got, "outcome a Rejected "+tt.want)) {
				t.Errorf("plan\n%s\nwant %s", got, tt.want)
			}
		})
	}
}
