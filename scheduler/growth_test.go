package scheduler

import (
	"bytes"
	"fmt"
	"io/fs"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/diskstore"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// auditSegment is the number of entries in an audit segment. The number of audit entries in the
// state cycles with this period.
const auditSegment = 1024

// soak runs the scheduler against the real state machine.
type soak struct {
	t     testing.TB
	state *cluster.State
	view  *verified.View
	now   time.Time
}

var soakStart = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

// apply applies a command one second after the previous command.
func (s *soak) apply(c cluster.Command) {
	s.t.Helper()
	s.now = s.now.Add(time.Second)
	data, err := cluster.Encode(cluster.Entry{Time: s.now, Actor: cluster.Actor{Kind: cluster.ActorNode, Name: "node-1"}, Command: c})
	if err == nil {
		err = s.state.Apply(s.state.Read().Index()+1, data).Err
	}
	if err != nil {
		s.t.Fatalf("apply %s: %v", c.Kind(), err)
	}
}

func soakNode(name string) cluster.Node {
	return cluster.Node{Name: name, Address: name + ":7000", CertificateKey: [32]byte{1}, State: cluster.NodeReady, Version: "v1"}
}

// aging is a real state in which the scheduler keeps starting replicas that end at once.
type aging struct {
	*soak
	exit int // exit code of every replica
	runs int
}

func minuteJob() desired.Service { return svc("tick", "v1", 1, every("* * * * *")) }

func newAging(tb testing.TB, store cluster.SegmentStore, service desired.Service, exit int) *aging {
	tb.Helper()
	m := newSim(tb)
	m.accept("shop", service)
	state := cluster.NewState(cluster.NewMemoryObjects(), store)
	a := &aging{soak: &soak{t: tb, state: state, view: m.view, now: soakStart}, exit: exit}
	a.apply(&cluster.InitCluster{Node: soakNode("node-1"), Meta: cluster.Meta{
		ID: "0123456789abcdef", Name: "test", CA: []byte("certificate"), Anchor: signing.Hash{1},
		Repo: cluster.Repo{URL: "/srv/fleet.git", Branch: "main", Owner: "node-1"},
	}})
	a.apply(&cluster.SetFormat{Format: cluster.FormatNewest})
	a.apply(&cluster.ReportMesh{Node: "node-1", PublicKey: [32]byte{1}, Port: 51820, Mode: "kernel"})
	a.apply(&cluster.ReportVolumes{Node: "node-1", Complete: true})
	a.apply(&cluster.RecordEvents{Events: []cluster.Event{{Type: cluster.EventConverged, Deployment: "quiet"}}})
	return a
}

// growTo runs the scheduler and the replicas until the audit log has at least that many entries.
func (a *aging) growTo(entries uint64) {
	for a.state.Read().Index() < entries {
		result := Compute(InputOf(a.state.Read(), a.view, a.now))
		switch {
		case result.Plan != nil:
			a.apply(result.Plan)
		case result.Wake.IsZero():
			a.t.Fatalf("the scheduler is idle after %d runs", a.runs)
		default:
			a.now = result.Wake
		}
		for _, r := range a.state.Read().Replicas() {
			if r.Phase != cluster.Assigned {
				continue
			}
			a.runs++
			for _, report := range []cluster.ReplicaReport{
				{ID: r.ID, Phase: cluster.Running, ContainerID: fmt.Sprintf("%x", a.state.Read().AuditHead().Hash), StartedAt: a.now},
				{ID: r.ID, Phase: cluster.Failed, ExitCode: a.exit, StartedAt: a.now},
			} {
				a.apply(&cluster.ReportReplicas{Node: r.Node, Reports: []cluster.ReplicaReport{report}})
			}
		}
	}
}

// snapshotBytes returns the size of a snapshot in the middle of the given audit segment.
func (a *aging) snapshotBytes(segment uint64) int {
	a.growTo(segment*auditSegment + auditSegment/2)
	var b bytes.Buffer
	if err := a.state.Read().Save(&b); err != nil {
		a.t.Fatal(err)
	}
	return b.Len()
}

// TestStateIsBounded compares the snapshots after some runs and after ten times as many.
func TestStateIsBounded(t *testing.T) {
	for name, a := range map[string]*aging{
		"job":         newAging(t, cluster.NewMemorySegments(), minuteJob(), 0),
		"failing job": newAging(t, cluster.NewMemorySegments(), minuteJob(), 1),
		"crash loop":  newAging(t, cluster.NewMemorySegments(), svc("web", "v1", 1), 1),
	} {
		early, runs := a.snapshotBytes(2), a.runs
		if late := a.snapshotBytes(25); late > early+early/20 || a.runs < 9*runs || runs < 100 {
			t.Errorf("%s: a snapshot has %d bytes after %d runs, and %d bytes after %d runs", name, early, runs, late, a.runs)
		}
	}
}

// The benchmarks compare a log of youngSegments with a log of oldSegments, which is 30 times as
// long and extends beyond the segment records in the state.
const (
	youngSegments = 10
	oldSegments   = 300
)

// BenchmarkJobSnapshot measures the size of a snapshot after many runs of a job and after few.
func BenchmarkJobSnapshot(b *testing.B) {
	for b.Loop() {
		a := newAging(b, cluster.NewMemorySegments(), minuteJob(), 0)
		b.ReportMetric(float64(a.snapshotBytes(youngSegments)), "bytes-young")
		b.ReportMetric(float64(a.snapshotBytes(oldSegments)), "bytes")
		b.ReportMetric(float64(a.runs), "runs")
	}
}

// BenchmarkJobHistory measures reads of an old and a young audit log on disk, and the size of the
// old log's files.
func BenchmarkJobHistory(b *testing.B) {
	for b.Loop() {
		directory := b.TempDir()
		store, err := diskstore.OpenSegments(directory)
		if err != nil {
			b.Fatal(err)
		}
		a := newAging(b, store, minuteJob(), 0)
		for i, suffix := range []string{"-young", ""} {
			a.snapshotBytes([]uint64{youngSegments, oldSegments}[i])
			s := a.state.Read()
			b.ReportMetric(auditCPU(b, s, cluster.AuditFilter{Since: a.now.Add(-24 * time.Hour)}), "cpu-s-since"+suffix)
			b.ReportMetric(auditCPU(b, s, cluster.AuditFilter{Deployment: "quiet", Last: 100}), "cpu-s-quiet"+suffix)
		}
		b.ReportMetric(float64(directoryBytes(b, directory))/float64(a.state.Read().LastSegment(cluster.AuditSegment).Last), "bytes/entry")
	}
}

// auditCPU returns the CPU seconds of one read of the audit log, once its index exists.
func auditCPU(b *testing.B, s *cluster.Snapshot, filter cluster.AuditFilter) float64 {
	const warmup, reads = 2, 20
	var before, after syscall.Rusage
	for i := range warmup + reads {
		if i == warmup && syscall.Getrusage(syscall.RUSAGE_SELF, &before) != nil {
			b.Fatal("getrusage failed")
		}
		records := 0
		for _, err := range s.Audit(filter) {
			if records++; err != nil {
				b.Fatal(err)
			}
		}
		if records == 0 {
			b.Fatalf("no record matches %+v", filter)
		}
	}
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &after); err != nil {
		b.Fatal(err)
	}
	return time.Duration(after.Utime.Nano()+after.Stime.Nano()-before.Utime.Nano()-before.Stime.Nano()).Seconds() / reads
}

func directoryBytes(b *testing.B, directory string) (size int64) {
	err := filepath.WalkDir(directory, func(_ string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		info, err := entry.Info()
		if err == nil {
			size += info.Size()
		}
		return err
	})
	if err != nil {
		b.Fatal(err)
	}
	return size
}
