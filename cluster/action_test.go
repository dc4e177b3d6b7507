package cluster

import (
	"errors"
	"strings"
	"testing"
	"time"
)

// actionRequest returns an accepted request for an action in the deployment shop.
func actionRequest(id byte, tag, service string) *RequestRun {
	return &RequestRun{Request: TagRequest{
		ID: RunID{id}, Tag: tag, Deployment: "shop", Signer: "alice", SignedAt: start, Content: []byte("tag"),
		ActionDetails: ActionDetails{Service: service, Revision: testReplica(1, 1).Revision},
	}}
}

// commandPlan returns a plan that starts the command of a request.
func commandPlan(id byte, serial uint64, service string) *ApplyPlan {
	r := testReplica(1, serial)
	r.Service, r.Request, r.Due = service, RunID{id}, start
	return &ApplyPlan{Create: []Replica{r}}
}

func TestActionBeginsOnce(t *testing.T) {
	r := initialized(t)
	r.must(actionRequest(1, "exec/shop/api/1", "api"))
	r.must(actionRequest(2, "restart/shop/api/1", "api"))
	r.must(actionRequest(3, "restart/shop/api/2", "api"))
	refused := func(what string, p *ApplyPlan) {
		t.Helper()
		if err := r.state.Read().CheckPlan(p); !errors.Is(err, ErrConflict) {
			t.Errorf("%s: error %v, want a conflict", what, err)
		}
	}
	restart := func(id byte, service string) *ApplyPlan {
		return &ApplyPlan{Services: []Service{{Deployment: "shop", Name: service, Request: RunID{id}}}}
	}
	refused("a command in another service", commandPlan(1, 1, ExecService("db")))
	refused("a command as an ordinary replica", commandPlan(1, 1, "api"))
	r.must(commandPlan(1, 1, ExecService("api")))
	r.must(&ReportReplicas{Node: "node-1", Reports: []ReplicaReport{{ID: testReplica(1, 1).ID, Phase: Rejected}}})
	refused("a second run", commandPlan(1, 2, ExecService("api")))

	refused("a restart of another service", restart(3, "db"))
	r.must(restart(3, "api"))
	r.must(restart(0, "api"))
	refused("a second restart", restart(3, "api"))
	refused("an earlier request that the restart served", restart(2, "api"))
}

func TestRecoveryCancelsActions(t *testing.T) {
	r := initialized(t)
	upgraded := r.state.Read().Meta().ActionsFrom
	r.must(actionRequest(1, "exec/shop/api/waiting", "api"))
	r.must(actionRequest(2, "exec/shop/api/assigned", "api"))
	r.must(actionRequest(3, "exec/shop/api/running", "api"))
	r.must(actionRequest(4, "retry/shop/waiting", ""))
	r.must(commandPlan(2, 2, ExecService("api")))
	r.must(commandPlan(3, 3, ExecService("api")))
	r.must(&ReportReplicas{Node: "node-1", Reports: []ReplicaReport{{ID: testReplica(1, 3).ID, Phase: Running}}})
	r.must(&RecordEvents{Events: []Event{{Type: EventRecovered, Node: "node-1", Epoch: 1}}})
	for _, q := range r.state.Read().TagRequests() {
		if cancelled := q.Refused != "" && q.Content == nil; cancelled == strings.HasSuffix(q.Tag, "running") {
			t.Errorf("tag %s: refused %q", q.Tag, q.Refused)
		}
	}
	if m := r.state.Read().Meta(); upgraded.IsZero() || !m.ActionsFrom.After(upgraded) || m.ActionsFrom.Sub(m.ActionsValidFrom()) >= time.Second {
		t.Errorf("tags are valid from %s after the upgrade, and from %s after the recovery", upgraded, m.ActionsValidFrom())
	}
}
