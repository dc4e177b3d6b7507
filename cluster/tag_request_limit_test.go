package cluster

import (
	"testing"
	"time"
)

// TestForgottenTagStaysRefused checks that a tag cannot take effect after newer tags have displaced its
// record, and that the tags of one signer displace no record of another signer.
func TestForgottenTagStaysRefused(t *testing.T) {
	for refusal, limit := range map[string]int{"": maxRunRequests, "refused": maxRefusedRuns} {
		r := initialized(t)
		request := func(number int, signer, refusal string) (TagRequest, bool) {
			c := asked(number, time.Duration(number-2*limit)*time.Second)
			c.Request.Signer, c.Request.Refused = signer, refusal
			r.must(c)
			return r.state.Read().TagRequest(c.Request.ID)
		}
		first, _ := request(0, "alice", refusal)
		for i := range limit + 5 {
			request(2+i, "erin", refusal)
		}
		if _, kept := r.state.Read().TagRequest(first.ID); !kept || len(r.state.Read().TagRequests()) != limit+1 {
			t.Errorf("%q: alice's record kept: %t, with %d records", refusal, kept, len(r.state.Read().TagRequests()))
		}
		for i := range 5 {
			if q, stored := request(2+i, "erin", ""); stored && q.Refused == "" {
				t.Errorf("%q: erin's forgotten tag %s is accepted", refusal, q.Tag)
			}
		}
		if q, _ := request(1, "alice", ""); !q.Waits(start) {
			t.Errorf("%q: alice's older tag: %+v", refusal, q)
		}
		if q, _ := request(limit+10, "erin", ""); !q.Waits(start) {
			t.Errorf("%q: erin's new tag: %+v", refusal, q)
		}
	}
}

func TestExpiredRequestsMakeRoom(t *testing.T) {
	r := initialized(t)
	for i := range 2 * maxRefusedRuns {
		c := asked(i, -3*RunRequestAge)
		c.Request.Signer, c.Request.Refused = c.Request.Tag, "refused"
		r.must(c)
	}
	if n := len(r.state.Read().TagRequests()); n != maxRefusedRuns {
		t.Errorf("the state has %d expired refusals of different signers", n)
	}
}

func TestRecoveryCancelsRunsAndBackups(t *testing.T) {
	for _, format := range []uint32{FormatRelease3, FormatNewest} {
		r := initializedAt(t, format)
		cancels := map[RunID]bool{}
		for i, phase := range []Phase{"", Running, Rejected, Failed} {
			c := asked(i, 0)
			r.must(c)
			if cancels[c.Request.ID] = phase != Failed; phase != "" {
				run := jobRun(uint64(i), c.Request.ID)
				r.must(&ApplyPlan{Create: []Replica{run}})
				r.must(&ReportReplicas{Node: "node-1", Reports: []ReplicaReport{{ID: run.ID, Phase: phase}}})
			}
		}
		backup := asked(9, 0)
		backup.Request.Tag, backup.Request.Job, backup.Request.Volumes = "backup/shop/1", "", []string{"data"}
		r.must(backup)
		cancels[backup.Request.ID] = true
		r.must(&RecordEvents{Events: []Event{{Type: EventRecovered, Node: "node-1", Epoch: 1}}})
		for _, q := range r.state.Read().TagRequests() {
			if (q.Refused != "") != (cancels[q.ID] && format == FormatNewest) {
				t.Errorf("format %d, tag %s: refused %q", format, q.Tag, q.Refused)
			}
		}
	}
}
