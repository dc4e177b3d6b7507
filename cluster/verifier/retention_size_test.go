package verifier

import (
	"crypto/ed25519"
	"encoding/base64"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hiddeco/sshsig"
	"golang.org/x/crypto/ssh"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/atomicfile"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// agingLeader is a leader of ten deployments, with a repository in memory. It accepts commits much
// faster than git creates them.
type agingLeader struct {
	*clustertest.Rig
	verifier   *Verifier
	repository *cluster.MemoryObjects
	signer     ssh.Signer
	head       signing.Hash
	folders    [10]signing.Hash
	commits    int
}

func newAgingLeader(t testing.TB) *agingLeader {
	t.Helper()
	l := &agingLeader{Rig: clustertest.NewRig(t), repository: cluster.NewMemoryObjects()}
	l.signer = rig.Must[ssh.Signer](t)(ssh.NewSignerFromKey(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))))
	objects, directory := cluster.NewMemoryObjects(), filepath.Join(t.TempDir(), "trust")
	l.State = cluster.NewState(objects, cluster.NewMemorySegments())
	l.commit()
	first := clustertest.Init()
	first.Meta.Anchor = l.head
	l.Must(first)
	l.Must(&cluster.SetFormat{Format: cluster.FormatNewest})
	rig.Must[*signing.Trust](t)(PinAnchor(directory, first.Meta.ID, l.repository, l.head))
	l.verifier = rig.Must[*Verifier](t)(Open(Config{
		Directory: directory, State: l.State, Objects: objects, Branch: "main", Logger: slog.New(slog.DiscardHandler),
		Disk: atomicfile.Disk{Sync: func(*os.File) error { return nil }},
		Now:  func() time.Time { return l.Now }, Uptime: func() time.Duration { return 0 },
	}))
	return l
}

func (l *agingLeader) add(kind signing.ObjectType, data string) signing.Hash {
	object := signing.Object{Type: kind, Data: []byte(data)}
	id := rig.Must[signing.Hash](l.T)(signing.HashObject(object))
	if err := l.repository.Put([]cluster.StoredObject{{ID: id, Object: object}}); err != nil {
		l.T.Fatal(err)
	}
	return id
}

// commit signs a commit that changes the image of one deployment.
func (l *agingLeader) commit() {
	entry := func(mode, name string, id signing.Hash) string { return mode + " " + name + "\x00" + string(id[:]) }
	compose := l.add(signing.BlobObject, fmt.Sprintf("services:\n  web:\n    image: web:%d\n", l.commits))
	l.folders[l.commits%len(l.folders)] = l.add(signing.TreeObject, entry("100644", "compose.yaml", compose))
	l.commits++
	var deployments string
	for i, folder := range l.folders[:min(l.commits, len(l.folders))] {
		deployments += entry("40000", fmt.Sprint("app", i), folder)
	}
	key := fmt.Sprintf("%q", strings.TrimSpace(string(ssh.MarshalAuthorizedKey(l.signer.PublicKey()))))
	trust := l.add(signing.BlobObject, strings.Replace(trustText, "keys/alice.pub", key, 1))
	root := l.add(signing.TreeObject, entry("40000", "deployments", l.add(signing.TreeObject, deployments))+entry("100644", "trust.yaml", trust))
	header := fmt.Sprintf("tree %s\n", root)
	if !l.head.IsZero() {
		header += fmt.Sprintf("parent %s\n", l.head)
	}
	header += "author A <a@example.com> 1767225600 +0000\ncommitter A <a@example.com> 1767225600 +0000\n"
	signature := rig.Must[*sshsig.Signature](l.T)(sshsig.Sign(strings.NewReader(header+"\nchange\n"), l.signer, sshsig.HashSHA512, "git"))
	header += "gpgsig -----BEGIN SSH SIGNATURE-----\n"
	for line := range slices.Chunk(base64.StdEncoding.AppendEncode(nil, signature.Marshal()), 70) {
		header += " " + string(line) + "\n"
	}
	l.head = l.add(signing.CommitObject, header+" -----END SSH SIGNATURE-----\n\nchange\n")
}

// age accepts commits until the repository has the given number. It returns the size of the largest
// snapshot, sampled over the last 1,024 commits.
func (l *agingLeader) age(commits int, retention cluster.Retention) (largest int) {
	for l.commits < commits {
		l.commit()
		recorder := signing.NewRecorder(l.repository)
		e := rig.Must[*Evaluation](l.T)(l.verifier.Evaluate(recorder, l.head, nil))
		put := &cluster.PutObjects{}
		for _, id := range recorder.IDs() {
			if !l.State.Read().HasObject(id) {
				put.Objects = append(put.Objects, cluster.StoredObject{ID: id, Object: rig.Must[signing.Object](l.T)(l.repository.Object(id))})
			}
		}
		l.Must(put)
		l.Must(&cluster.AdvanceRevision{Claim: cluster.Claim{Number: l.verifier.Record().Claim + 1, From: e.From.Commit, Commit: l.head, Digest: e.Digest}})
		if err := l.verifier.step(l.T.Context()); err != nil || l.verifier.Record().Position.Commit != l.head {
			l.T.Fatalf("commit %d: %v, %+v", l.commits, err, l.verifier.Record().Refusal)
		}
		if l.commits == commits || commits-l.commits < 1024 && l.commits%16 == 0 {
			var snapshot strings.Builder
			if err := l.State.Save(&snapshot); err != nil {
				l.T.Fatal(err)
			}
			largest = max(largest, snapshot.Len())
		}
		for _, command := range rig.Must[[]*cluster.RetireEvidence](l.T)(l.verifier.Retirements(l.State.Read(), retention)) {
			l.Must(command)
		}
	}
	return largest
}

func TestEvidenceDoesNotGrowWithAge(t *testing.T) {
	l, retention := newAgingLeader(t), cluster.Retention{Claims: 10, Bytes: 1 << 20, Commits: 20}
	measure := func(commits int) (objects, claims, record int) {
		l.age(commits, retention)
		if err := l.verifier.step(t.Context()); err != nil {
			t.Fatal(err)
		}
		stored := rig.Must[[]signing.Hash](t)(l.verifier.config.Objects.(*cluster.MemoryObjects).IDs())
		r := l.verifier.Record()
		return len(stored), len(l.State.Read().ClaimsAfter(0)), len(encodedRecord(t, &r))
	}
	objects, claims, record := measure(101)
	laterObjects, laterClaims, laterRecord := measure(301)
	if laterObjects != objects || laterClaims != claims || laterRecord > record+record/50 {
		t.Errorf("from 100 to 300 commits: %d to %d objects, %d to %d claims, %d to %d bytes of record", objects, laterObjects, claims, laterClaims, record, laterRecord)
	}
}

// BenchmarkSnapshotAge reports the size of a snapshot at three ages.
func BenchmarkSnapshotAge(b *testing.B) {
	for b.Loop() {
		l := newAgingLeader(b)
		for _, commits := range []int{200, 2000, 20_000} {
			b.ReportMetric(float64(l.age(commits, cluster.DefaultRetention())), fmt.Sprint("bytes/", commits))
		}
	}
}
