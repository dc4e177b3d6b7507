package show

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
)

// renderJobs prints each job with its runs, newest first.
func renderJobs(out io.Writer, st *status.Status, wide bool) error {
	if len(st.Jobs) == 0 {
		_, err := fmt.Fprintln(out, "No jobs. Define them in a compose file under `jobs`, or with `deploy.mode: replicated-job` (docs/deploy/jobs.md).")
		return err
	}
	t := terminal.NewTable(out, "JOB", "DUE", "PHASE", "EXIT", "NODE", "STARTED", "DURATION", "RUN", "REQUESTED BY", "REASON")
	t.MayOmit(wide, "STARTED", "DUE", "DURATION", "NODE", "RUN", "REQUESTED BY")
	for i := range st.Jobs {
		j := &st.Jobs[i]
		name := st.Cluster.DisplayName(j.Deployment) + "/" + j.Job
		addUpcoming := func(at *time.Time, phase, requester, reason string) {
			t.Add(
				terminal.TextCell(name),
				terminal.TextCell(terminal.TimeText(at)),
				terminal.TextCell(phase),
				terminal.TextCell(""),
				terminal.TextCell(""),
				terminal.TextCell(""),
				terminal.TextCell(""),
				terminal.TextCell(""),
				terminal.TextCell(requester),
				t.Reason(name, reason),
			)
		}
		switch {
		case j.Next == nil && len(j.Schedule) > 0 && !j.OnDemand:
			addUpcoming(nil, "off", "", cmp.Or(j.Reason, "jaco.yaml has `schedules: false`, and the job has `manual: false`"))
		case j.Next != nil || len(j.Runs) == 0 && !j.OnDemand:
			addUpcoming(j.Next, "scheduled", "", j.Reason)
		case len(j.Runs)+len(j.Waiting) == 0:
			addUpcoming(nil, "on demand", "", cmp.Or(j.Reason, "push a signed tag run/"+name+"/NAME to run it"))
		}
		for k := range j.Waiting {
			reason := j.Reason
			if len(j.Runs) > 0 && j.Runs[0].EndedAt == nil {
				reason = "run " + j.Runs[0].ID + " is still in progress"
			}
			addUpcoming(&j.Waiting[k].SignedAt, "waiting", requesterText(&j.Waiting[k]), reason)
		}
		for k := range j.Runs {
			r := &j.Runs[k]
			exit := ""
			if r.ExitCode != nil {
				exit = fmt.Sprint(*r.ExitCode)
			}
			t.Add(
				terminal.TextCell(name),
				terminal.TextCell(terminal.TimeText(r.Due)),
				phaseCell(r.Phase),
				terminal.TextCell(exit),
				terminal.TextCell(r.Node),
				terminal.TextCell(terminal.TimeText(r.StartedAt)),
				terminal.TextCell(durationText(r)),
				terminal.TextCell(r.ID),
				terminal.TextCell(requesterText(r.Request)),
				terminal.ReasonCell(r.Reason, wide),
			)
		}
	}
	return t.Flush()
}

// requesterText returns the signer and the tag that requested a run, or "" if q is nil.
func requesterText(q *status.RunRequest) string {
	if q == nil {
		return ""
	}
	return q.Signer + ": " + q.Tag
}

// durationText returns the duration of a run, or "" unless it has started and ended.
func durationText(r *status.Run) string {
	if r.StartedAt == nil || r.EndedAt == nil {
		return ""
	}
	return max(0, r.EndedAt.Sub(*r.StartedAt)).Round(time.Second).String()
}

// renderSchedules prints the next and the last run of each scheduled job for the status overview.
func renderSchedules(out io.Writer, st *status.Status) {
	prefix := "\n"
	for i := range st.Jobs {
		j := &st.Jobs[i]
		if j.Next == nil {
			continue
		}
		parts := []string{"next run " + terminal.TimeText(j.Next)}
		if len(j.Runs) > 0 {
			parts = append(parts, "last run "+terminal.TimeText(j.Runs[0].Due)+" "+string(j.Runs[0].Phase))
		}
		if j.Reason != "" {
			parts = append(parts, j.Reason)
		}
		fmt.Fprintf(out, "%sJob      %s/%s: %s\n", prefix, st.Cluster.DisplayName(j.Deployment), j.Job, strings.Join(parts, "; "))
		prefix = ""
	}
}
