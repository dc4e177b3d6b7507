package proof

import (
	"bytes"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/signing"
)

// TestBundleWithSizeProof checks that a claim with an oversized file verifies offline.
func TestBundleWithSizeProof(t *testing.T) {
	r := newSignedRig(t)
	files := clustertest.Fleet(t, "shop:3")
	files["deployments/shop/data"] = strings.Repeat("#", signing.MaxBlobSize+1)
	tip := r.History.Commit(r.At.Commit, files, "grow", clustertest.Key("alice"))
	put := &cluster.PutObjects{Objects: r.History.Taken()}
	for i, o := range put.Objects {
		if len(o.Data) > signing.MaxBlobSize {
			proof, err := signing.NewSizeProof(bytes.NewReader(o.Data), int64(len(o.Data)))
			if err != nil {
				t.Fatal(err)
			}
			put.Objects[i].Object = proof
		}
	}
	r.Must(put)
	r.Claim(tip)
	r.Push("shop:4")
	report, err := VerifyBundle(bytes.NewReader(r.bundle()), r.options())
	if err != nil || report.Accepted != r.At.Commit || len(report.Warnings) > 0 {
		t.Errorf("error %v, report %+v", err, report)
	}
}
