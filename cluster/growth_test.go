package cluster

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/signing"
)

// tableBytes returns the size of a snapshot without its audit entries, whose number cycles between
// two limits.
func tableBytes(t *testing.T, state *State) (size int) {
	t.Helper()
	err := readRecords(bytes.NewReader(saved(t, state)), func(kind recordKind, body []byte) error {
		if kind != recordAudit {
			size += len(body)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return size
}

// TestTablesAreBounded compares the state after n and 10 n repetitions of each routine command.
// TestStateIsBounded in package scheduler covers the replicas.
func TestTablesAreBounded(t *testing.T) {
	factor := 10
	if testing.Short() {
		factor = 2
	}
	id := func(i int) [32]byte { return sha256.Sum256(fmt.Append(nil, i)) }
	for name, test := range map[string]struct {
		n    int
		step func(t *testing.T, r *rig, i int)
	}{
		"run requests": {maxRunRequests, func(_ *testing.T, r *rig, i int) {
			r.must(&RequestRun{Request: TagRequest{ID: id(i), Tag: "run/shop/job/1", Deployment: "shop", Job: "job", Signer: "alice", SignedAt: r.now, Content: []byte("tag")}})
		}},
		"refused requests": {maxRefusedRuns, func(_ *testing.T, r *rig, i int) {
			r.must(&RequestRun{Request: TagRequest{ID: id(i), Tag: "run/shop/job/1", Refused: "unsigned"}})
		}},
		"refusals": {keptRefusals, func(_ *testing.T, r *rig, i int) {
			r.must(&RecordRefusal{Refusal: Refusal{Head: signing.Hash{1, byte(i), byte(i >> 8)}, Reason: "unsigned"}})
		}},
		"backups": {10, func(_ *testing.T, r *rig, _ int) {
			r.must(&ReportBackup{Node: "node-1", Backup: Backup{Deployment: StateBackup, Volume: "node-1", Began: r.now, Ended: r.now}})
		}},
		"tokens": {100, func(_ *testing.T, r *rig, i int) {
			r.must(&PutToken{Token: Token{ID: fmt.Sprintf("%016x", i+1), Kind: TokenRead, Hash: id(i), ExpiresAt: r.now.Add(time.Minute)}})
		}},
		"segments": {maxSegmentRecords, func(t *testing.T, r *rig, _ int) { addEvidenceSegments(t, r, 1) }},
	} {
		t.Run(name, func(t *testing.T) {
			r := initialized(t)
			var early int
			for i := range factor * test.n {
				if test.step(t, r, i); i == test.n-1 {
					early = tableBytes(t, r.state)
				}
			}
			// Larger numbers take a few more bytes.
			if late := tableBytes(t, r.state); late > early+early/20 {
				t.Errorf("the tables grew from %d to %d bytes", early, late)
			}
		})
	}
}
