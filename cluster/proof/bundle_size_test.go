package proof

import (
	"bytes"
	"fmt"
	"runtime"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/signing"
)

// TestEvidenceIsSmall checks that 20 signed commits to a folder of 50 files add less than 64 KiB to
// a bundle, including their audit entries.
func TestEvidenceIsSmall(t *testing.T) {
	r := newSignedRig(t)
	files := clustertest.Fleet(t, "shop:3")
	for i := range 49 {
		files[fmt.Sprintf("deployments/shop/conf.d/%02d.conf", i)] = fmt.Sprintf("listen = %d\n", 8000+i)
	}
	r.PushFiles(files)
	before := len(r.bundle())

	tip := r.At.Commit
	for i := range 20 {
		files[fmt.Sprintf("deployments/shop/conf.d/%02d.conf", i)] = fmt.Sprintf("listen = %d\n", 9000+i)
		tip = r.History.Commit(tip, files, fmt.Sprintf("Move listener %d to another port", i), clustertest.Key("alice"))
	}
	if err := r.Objects.Put(r.History.Taken()); err != nil {
		t.Fatal(err)
	}
	r.claimEvidence(tip)
	bundle := r.bundle()
	const most = 64 << 10
	if added := len(bundle) - before; added >= most {
		t.Errorf("20 commits add %d bytes to a bundle, want less than %d", added, most)
	} else {
		t.Logf("20 commits add %d bytes to a bundle", added)
	}
	report, err := VerifyBundle(bytes.NewReader(bundle), r.options())
	if err != nil {
		t.Fatal(err)
	}
	if last := report.Claims[len(report.Claims)-1]; last.Commits != 20 || last.Commit != tip {
		t.Errorf("the bundle verifies %d commits up to %s", last.Commits, last.Commit)
	}
}

// claimEvidence claims a tip and, like a leader, stores only the objects that verification reads.
func (r *signedRig) claimEvidence(tip signing.Hash) {
	r.T.Helper()
	recorder := signing.NewRecorder(r.Objects)
	verdict, err := signing.Verify(recorder, r.At, tip, r.Options())
	if err != nil {
		r.T.Fatal(err)
	}
	if _, err := cluster.ContentDigest(recorder, verdict.Position); err != nil {
		r.T.Fatal(err)
	}
	var objects []cluster.StoredObject
	for _, id := range recorder.IDs() {
		o, err := r.Objects.Object(id)
		if err != nil {
			r.T.Fatal(err)
		}
		if !r.State.Read().HasObject(id) {
			objects = append(objects, cluster.StoredObject{ID: id, Object: o})
		}
	}
	r.Must(&cluster.PutObjects{Objects: objects})
	r.Claim(tip)
}

// BenchmarkAuditVerify verifies a bundle with 1,000 claims across 20 deployments.
func BenchmarkAuditVerify(b *testing.B) {
	r := newSignedRig(b)
	files := clustertest.Fleet(b, "shop:3")
	for i := range 1_000 {
		files[fmt.Sprintf("deployments/app-%d/compose.yaml", i%20)] = fmt.Sprintf("services:\n  web:\n    image: web:%d\n", i)
		r.PushFiles(files)
	}
	bundle := r.bundle()
	b.SetBytes(int64(len(bundle)))
	for b.Loop() {
		report, err := VerifyBundle(bytes.NewReader(bundle), r.options())
		if err != nil {
			b.Fatal(err)
		}
		if len(report.Claims) != 1_002 || !report.RootChecked {
			b.Fatalf("%d claims were verified", len(report.Claims))
		}
	}
}

// TestVerifyBundleHoldsNoObjects checks that the heap does not contain a bundle's objects while its
// claims are verified.
func TestVerifyBundleHoldsNoObjects(t *testing.T) {
	r := newSignedRig(t)
	const count, size = 24, 1 << 20
	for i := range count {
		object := signing.Object{Type: signing.BlobObject, Data: bytes.Repeat([]byte{byte(i)}, size)}
		id, err := signing.HashObject(object)
		if err != nil {
			t.Fatal(err)
		}
		r.Must(&cluster.PutObjects{Objects: []cluster.StoredObject{{ID: id, Object: object}}})
	}
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	bundle, options := r.bundle(), r.options()
	before, claims := heap(), 0
	options.EachClaim = func(BundleClaim) error {
		if claims++; heap()-before > count*size/2 {
			return fmt.Errorf("the heap has grown by %d MiB", (heap()-before)>>20)
		}
		return nil
	}
	if _, err := VerifyBundle(bytes.NewReader(bundle), options); err != nil || claims == 0 {
		t.Errorf("after %d claims: %v", claims, err)
	}
	runtime.KeepAlive(r)
}
