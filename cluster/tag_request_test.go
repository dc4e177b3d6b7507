package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/signing"
)

// asked returns a run request that is identified by number and was signed at start plus after.
func asked(number int, after time.Duration) *RequestRun {
	return &RequestRun{Request: TagRequest{
		ID: RunID{byte(number >> 8), byte(number), 1}, Tag: fmt.Sprintf("run/shop/report/%d", number), Deployment: "shop", Job: "report",
		Signer: "alice", SignedAt: start.Add(after), Content: []byte("tag"),
	}}
}

func jobRun(serial uint64, of RunID) Replica {
	return Replica{
		ID: ReplicaID("x", "shop", "report", 1, serial), Deployment: "shop", Service: "report", Slot: 1, Serial: serial, Node: "node-1",
		Revision: signing.Hash{1}, SpecHash: "spec", Phase: Assigned, Due: start, Request: of,
	}
}

// TestRequestRun checks that a request starts one run however often it is submitted, and a second
// run only if the first was lost or rejected.
func TestRequestRun(t *testing.T) {
	r := initialized(t)
	one := asked(1, 0)
	r.must(one)
	for what, change := range map[string]func(*TagRequest){
		"no id":       func(q *TagRequest) { q.ID = RunID{} },
		"a bad name":  func(q *TagRequest) { q.ID[5], q.Job = 1, "../x" },
		"no signer":   func(q *TagRequest) { q.ID[5], q.Signer = 1, "" },
		"no content":  func(q *TagRequest) { q.ID[5], q.Content = 1, nil },
		"too long":    func(q *TagRequest) { q.ID[5], q.Content = 1, make([]byte, signing.MaxApprovalTag+1) },
		"no tag name": func(q *TagRequest) { q.ID[5], q.Tag = 1, "" },
	} {
		bad := *one
		change(&bad.Request)
		if err := r.apply(&bad).Err; !errors.Is(err, ErrInvalid) {
			t.Errorf("%s: %v", what, err)
		}
	}
	if r.apply(one).Changed {
		t.Error("the same request again changes the state")
	}
	id := one.Request.ID
	first, second := jobRun(1, id), jobRun(2, id)
	if err := r.apply(&ApplyPlan{Create: []Replica{jobRun(1, RunID{9})}}).Err; !errors.Is(err, ErrConflict) {
		t.Errorf("a run that nobody asked for: %v", err)
	}
	r.must(&ApplyPlan{Create: []Replica{first}})
	for _, phase := range []Phase{Running, Failed} {
		if err := r.apply(&ApplyPlan{Create: []Replica{second}}).Err; !errors.Is(err, ErrConflict) {
			t.Errorf("a second run beside one that is %s: %v", phase, err)
		}
		r.must(&ReportReplicas{Node: "node-1", Reports: []ReplicaReport{{ID: first.ID, Phase: phase}}})
	}
	r.must(&ApplyPlan{Remove: []string{first.ID}})
	if err := r.apply(&ApplyPlan{Create: []Replica{second}}).Err; !errors.Is(err, ErrConflict) {
		t.Errorf("a second run once the first is forgotten: %v", err)
	}

	r.must(asked(2, 0))
	lost, again := jobRun(3, asked(2, 0).Request.ID), jobRun(4, asked(2, 0).Request.ID)
	r.must(&ApplyPlan{Create: []Replica{lost}})
	r.must(&ReportReplicas{Node: "node-1", Reports: []ReplicaReport{{ID: lost.ID, Phase: Rejected}}})
	r.must(&ApplyPlan{Create: []Replica{again}})
	if q, _ := r.state.Read().TagRequest(again.Request); q.Replica != again.ID || q.Waits(start) {
		t.Errorf("after its node refused the first run: %+v", q)
	}
}

// TestRunRequestsOfOldLogsAreBounded checks that an evicted request cannot run again, and that refused tags
// do not evict accepted requests.
func TestRunRequestsOfOldLogsAreBounded(t *testing.T) {
	r := initializedAt(t, FormatRelease2)
	for i := range maxRunRequests + 5 {
		r.must(asked(i, time.Duration(i)*time.Second))
	}
	for i := range maxRefusedRuns + 5 {
		refused := asked(2000+i, 0)
		refused.Request.Refused = "nobody signed it"
		r.must(refused)
	}
	count := func() (taken, refused int) {
		for _, q := range r.state.Read().TagRequests() {
			if q.Refused == "" {
				taken++
			} else if refused++; len(q.Content) != 0 {
				t.Fatalf("a refused tag is kept: %+v", q)
			}
		}
		return taken, refused
	}
	if taken, refused := count(); taken != maxRunRequests || refused != maxRefusedRuns {
		t.Errorf("%d requests and %d refused ones are remembered", taken, refused)
	}
	for i := range 5 {
		if _, known := r.state.Read().TagRequest(asked(i, 0).Request.ID); known {
			t.Fatalf("request %d is still remembered", i)
		}
		r.must(asked(i, time.Duration(i)*time.Second))
		if q, _ := r.state.Read().TagRequest(asked(i, 0).Request.ID); !strings.Contains(q.Refused, "make a new tag") {
			t.Errorf("request %d would run again: %+v", i, q)
		}
	}
	r.must(asked(5000, 1000*time.Hour)) // a future-dated request, as a dishonest leader might record
	r.must(asked(5001, time.Hour))
	if q, _ := r.state.Read().TagRequest(asked(5001, 0).Request.ID); !q.Waits(start) {
		t.Errorf("behind a request from the future: %+v", q)
	}
	r.must(asked(5002, 2*time.Hour)) // takes the place of the dropped future-dated request
	var saved bytes.Buffer
	if err := r.state.Save(&saved); err != nil {
		t.Fatal(err)
	}
	if err := r.state.Load(&saved); err != nil {
		t.Fatal(err)
	}
	if taken, refused := count(); taken != maxRunRequests || refused != maxRefusedRuns {
		t.Errorf("a snapshot has %d requests and %d refused ones", taken, refused)
	}
}
