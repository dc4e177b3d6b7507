package liveness

import (
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

func TestAgreement(t *testing.T) {
	own, other := signing.Hash{1}, signing.Hash{2}
	with, against, behind := Heartbeat{Claim: 7, Commit: own}, Heartbeat{Claim: 7, Commit: other}, Heartbeat{Claim: 6, Commit: own}
	for _, test := range []struct {
		name                    string
		accepted                bool
		said                    []Heartbeat // heartbeats of the other members
		down                    int         // number of additional members that are Down
		atOnce, later, outvoted bool
	}{
		{name: "nothing was refused", accepted: true, said: []Heartbeat{against, against}, atOnce: true, later: true},
		{name: "a single node", atOnce: true, later: true},
		{name: "all refused it", said: []Heartbeat{with, with}, atOnce: true, later: true},
		{name: "all refused it that are left", said: []Heartbeat{with}, down: 3, atOnce: true, later: true},
		{name: "the others accepted it", said: []Heartbeat{against, against}, outvoted: true},
		{name: "the only other one accepted it", said: []Heartbeat{against}, down: 1, outvoted: true},
		{name: "who made it accepted it", said: []Heartbeat{with, against}, later: true},
		{name: "nobody was heard", said: []Heartbeat{{}, {}}},
		{name: "the others have yet to judge it", said: []Heartbeat{behind, behind}},
		{name: "one is silent", said: []Heartbeat{with, {}}, later: true},
	} {
		t.Run(test.name, func(t *testing.T) {
			view := &verified.View{Claim: 7, Commit: own, Refusal: &signing.Refusal{Reason: cluster.ReasonWrongTime}}
			if test.accepted {
				view.Refusal = nil
			}
			members, heard := []cluster.Node{{Name: "self"}}, map[string]LastHeartbeat{}
			for i, beat := range test.said {
				name := string(rune('a' + i))
				members, heard[name] = append(members, cluster.Node{Name: name}), LastHeartbeat{Heartbeat: beat}
			}
			for range test.down {
				members = append(members, cluster.Node{Name: "lost", State: cluster.NodeDown})
			}
			a := AgreementWith(view, "self", members, heard)
			early := AgreementTimeout - time.Second
			if a.MayPlan(early) != test.atOnce || a.MayPlan(AgreementTimeout) != test.later {
				t.Errorf("%+v may plan at once: %t, later: %t", a, a.MayPlan(early), a.MayPlan(AgreementTimeout))
			}
			if a.Outvoted(early) || a.Outvoted(AgreementTimeout) != test.outvoted {
				t.Errorf("%+v is outvoted at once: %t, later: %t", a, a.Outvoted(early), a.Outvoted(AgreementTimeout))
			}
		})
	}
}

func TestClocksAgreeAgain(t *testing.T) {
	refuses, accepts := Heartbeat{Claim: 7, Refusal: "wrong-time: no"}, Heartbeat{Claim: 7}
	for name, test := range map[string]struct {
		reason     signing.Reason
		own, other LastHeartbeat
		want       bool
	}{
		"they do":                     {cluster.ReasonWrongTime, LastHeartbeat{Heartbeat: refuses}, LastHeartbeat{Heartbeat: accepts}, true},
		"its own is still wrong":      {cluster.ReasonWrongTime, LastHeartbeat{Heartbeat: refuses, ClockOffset: -time.Hour}, LastHeartbeat{Heartbeat: accepts}, false},
		"the other's is":              {cluster.ReasonWrongTime, LastHeartbeat{Heartbeat: refuses}, LastHeartbeat{Heartbeat: accepts, ClockOffset: time.Hour}, false},
		"all refused it":              {cluster.ReasonWrongTime, LastHeartbeat{Heartbeat: refuses}, LastHeartbeat{Heartbeat: refuses}, false},
		"the other has not judged it": {cluster.ReasonWrongTime, LastHeartbeat{Heartbeat: refuses}, LastHeartbeat{Heartbeat: Heartbeat{Claim: 6}}, false},
		"no clock has a part in it":   {signing.ReasonUnsigned, LastHeartbeat{Heartbeat: refuses}, LastHeartbeat{Heartbeat: accepts}, false},
	} {
		view := &verified.View{Claim: 7, Refusal: &signing.Refusal{Reason: test.reason}}
		if got := ClocksAgreeAgain(view, "self", map[string]LastHeartbeat{"self": test.own, "other": test.other}); got != test.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}
