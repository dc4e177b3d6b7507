package cluster

import (
	"bytes"
	"net/netip"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

// fillZeroFields sets every zero field in or below v to a non-zero value.
func fillZeroFields(t *testing.T, v reflect.Value) {
	t.Helper()
	switch kind := v.Kind(); {
	case kind == reflect.Struct && v.Type().PkgPath() == reflect.TypeFor[Replica]().PkgPath():
		for _, field := range v.Fields() {
			fillZeroFields(t, field)
		}
	case !v.IsZero():
	case v.Type() == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(start.Add(-time.Hour)))
	case kind == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fillZeroFields(t, v.Index(0))
	case kind == reflect.Array:
		fillZeroFields(t, v.Index(0))
	case kind == reflect.String:
		v.SetString("x")
	case kind == reflect.Bool:
		v.SetBool(true)
	case v.CanInt():
		v.SetInt(1)
	case v.CanUint():
		v.SetUint(1)
	default:
		t.Fatalf("add a sample value of type %s to fillZeroFields", v.Type())
	}
}

func withAllFields[T any](t *testing.T, v T) T {
	t.Helper()
	fillZeroFields(t, reflect.ValueOf(&v).Elem())
	return v
}

// TestPlanKeepsEveryField sets every field of every record in a plan, and reads the records back
// from a snapshot of the state. A new field is checked automatically.
func TestPlanKeepsEveryField(t *testing.T) {
	r := initialized(t)
	r.must(&ReportMesh{Node: "node-1", PublicKey: [32]byte{1}, Port: 51820, Mode: "kernel"})
	r.must(&RequestRun{Request: TagRequest{ID: RunID{1}, Tag: "run/shop/api/1", Deployment: "shop", Job: "api", Signer: "alice", SignedAt: start, Content: []byte("tag")}})
	r.must(actionRequest(2, "restart/shop/api/1", "api"))
	r.must(actionRequest(3, "retry/shop/1", ""))
	plan := ApplyPlan{
		Create:      []Replica{withAllFields(t, testReplica(1, 1))},
		Services:    []Service{withAllFields(t, Service{Deployment: "shop", Name: "api", Request: RunID{2}, Rollout: Rollout{State: RolloutPaused}})},
		Deployments: []DeploymentStatus{withAllFields(t, DeploymentStatus{Name: "shop", Request: RunID{3}})},
		Volumes:     []Volume{withAllFields(t, Volume{Node: "node-1", State: VolumePresent})},
		Slices:      []Slice{withAllFields(t, Slice{Node: "node-1", Prefix: netip.MustParsePrefix("10.64.1.0/24")})},
	}
	withBlock := plan
	withBlock.Blocks = []NodeBlock{{Node: "node-1", Prefix: netip.MustParsePrefix("10.64.0.0/20")}}
	r.must(&withBlock)

	var saved bytes.Buffer
	if err := r.state.Save(&saved); err != nil {
		t.Fatal(err)
	}
	loaded := newRig(t).state
	if err := loaded.Load(&saved); err != nil {
		t.Fatal(err)
	}
	s := loaded.Read()
	got := ApplyPlan{Create: s.Replicas(), Services: s.Services(), Deployments: s.DeploymentStatuses(), Volumes: s.Volumes(), Slices: s.Slices()}
	setByApply := cmp.Options{
		cmp.FilterPath(func(p cmp.Path) bool {
			return slices.Contains([]string{".CreateIndex", ".ModifyIndex", ".CreatedAt"}, p.Last().String())
		}, cmp.Ignore()),
		cmpopts.IgnoreFields(Volume{}, "Since"),
	}
	setLater := cmpopts.IgnoreFields(Replica{}, "Stop", "StopIndex", "Reason", "ReasonCode", "ExitCode", "Drift",
		"ContainerID", "ImageDigest", "Address", "Addresses", "StartedAt", "HealthyAt", "Ports", "PortsAt", "StartPeriod",
		"FinishedAt",
		"Check", "RespondsAt", "FirstSpecHash")
	if diff := cmp.Diff(plan, got, setByApply, setLater, cmpopts.EquateComparable(netip.Prefix{})); diff != "" {
		t.Errorf("the state differs from the plan (-plan +state):\n%s", diff)
	}
}

// TestReportKeepsEveryField checks that each field of a report reaches the replica's field of the
// same name.
func TestReportKeepsEveryField(t *testing.T) {
	r := initialized(t)
	r.must(&ApplyPlan{Create: []Replica{testReplica(1, 1)}})
	report := withAllFields(t, ReplicaReport{ID: testReplica(1, 1).ID, Phase: Running})
	r.must(&ReportReplicas{Node: "node-1", Reports: []ReplicaReport{report}})
	sent, stored := reflect.ValueOf(report), reflect.ValueOf(r.state.Read().Replicas()[0])
	for i := range sent.NumField() {
		name := sent.Type().Field(i).Name
		if got := stored.FieldByName(name); got.IsValid() && !cmp.Equal(got.Interface(), sent.Field(i).Interface()) {
			t.Errorf("%s is %v, want %v", name, got, sent.Field(i))
		}
	}
}

// TestOlderFormatsDropRestarts checks that an old log gives the state that its own version
// computed. Those versions wrote Restarts in plans, but did not store it.
func TestOlderFormatsDropRestarts(t *testing.T) {
	r := initializedAt(t, FormatRelease2)
	planned := testReplica(1, 1)
	planned.Restarts = Restarts{Count: 2, Since: start, Reason: "exited with code 7", ExitCode: 7}
	planned.Stop, planned.Reason, planned.HealthyAt = true, "forged", start
	r.must(&ApplyPlan{Create: []Replica{planned}})
	want := testReplica(1, 1)
	want.CreatedAt, want.CreateIndex, want.ModifyIndex = r.now, r.index, r.index
	if diff := cmp.Diff([]Replica{want}, r.state.Read().Replicas()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
