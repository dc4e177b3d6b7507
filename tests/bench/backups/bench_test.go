package backups

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/rig/load"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

//rig:program peer ./tests/harness/rig/cmd/peer

func TestMain(m *testing.M) { rig.Main(m, "bench/backups") }

const (
	// withoutDefaults is version 0.8.0, the last release in which a target alone causes no backups.
	withoutDefaults = "368c717f"

	uploads      = 4096
	uploadSize   = 256 << 10
	databaseSize = 64 << 20
	rounds       = 3
	timeout      = 10 * time.Minute
)

const compose = `volumes: {uploads: {}}
services:
  web:
    image: shop:%d
    pull_policy: never
    volumes: ["uploads:/uploads"]
    healthcheck: {test: [CMD, /peer, -probe, "http://127.0.0.1:8080/healthz"], interval: 1s}
    deploy: {update_config: {monitor: 1s}}
`

// BenchmarkRelease reports the median time from the push of a new image until the rollout has converged.
func BenchmarkRelease(b *testing.B) {
	bin := rig.Must[string](b)(rig.BuildRelease(b.Context(), withoutDefaults, b.TempDir()))
	old := newShop(b, func(_ *rig.Node, config *rig.DaemonConfig) {
		config.Jacod = filepath.Join(bin, "jacod")
		config.Jaco = filepath.Join(bin, "jaco")
	})
	present := newShop(b, nil)
	present.backUp("first")
	var before, now []float64
	for round := 1; round <= rounds; round++ {
		before = append(before, old.release(round).Seconds())
		began := time.Now()
		now = append(now, present.release(round).Seconds())
		present.awaitBackup(began) // its verification must not slow the next round
	}
	b.Logf("seconds with 0.8.0: %.1f; now: %.1f", before, now)
	b.ReportMetric(median(now), "s/release")
	b.ReportMetric(median(before), "s/release-0.8.0")
	b.ReportMetric(median(now)-median(before), "s-more")
}

// BenchmarkWait reports the slowest request during backups of the uploads and of a file that changes all the time.
func BenchmarkWait(b *testing.B) {
	s := newShop(b, nil)
	s.backUp("first")
	ctx, stop := context.WithCancel(b.Context())
	var group sync.WaitGroup
	defer group.Wait()
	defer stop()
	database := s.write("app.db", databaseSize)
	group.Go(func() { keepChanging(ctx, b, database) })

	node := s.Member(0).Node
	l := rig.Must[*load.Load](b)(load.Start(b.Context(), load.Config{
		URL: "http://shop.test/", HTTP1: 4, Slow: time.Millisecond, Dial: s.Rig.LAN.NetNS.DialContext,
		Nodes: []load.Node{{Name: node.Name, Address: netip.AddrPortFrom(node.Address, 80)}},
	}))
	defer l.Stop()
	for round := range rounds {
		s.backUp(fmt.Sprint(round))
	}
	report := l.Report()
	s.Check(report.Err())
	b.ReportMetric(report.Kinds[load.HTTP1].Slowest.Seconds(), "s-longest-wait")
	b.ReportMetric(float64(report.Kinds[load.HTTP1].Answered), "answered")
}

// shop is a node that runs a service with uploads. Its only backup setting is a target.
type shop struct {
	*stage.Cluster
	volume string // the directory of the uploads
}

func newShop(b *testing.B, daemon func(*rig.Node, *rig.DaemonConfig)) *shop {
	b.Helper()
	var images []rig.Image
	for round := range rounds + 1 {
		image := stage.NewPeerImage(b)
		image.Ref = fmt.Sprint("shop:", round)
		image.Env = map[string]string{"RELEASE": image.Ref}
		images = append(images, image)
	}
	target := filepath.Join(rig.MountedDir(b), "jaco")
	s := &shop{Cluster: stage.NewCluster(b, stage.ClusterConfig{Nodes: 1, Images: images, Daemon: daemon})}
	s.volume = filepath.Join(s.Member(0).Node.Dir, "data/volumes/jaco_shop_uploads/_data")
	s.Deploy(map[string]string{
		stage.Path("shop"):           fmt.Sprintf(compose, 0),
		"deployments/shop/jaco.yaml": "routes:\n  - {domain: shop.test, tls: off, service: web, port: 8080}\n",
	})
	for i := range uploads {
		s.write(fmt.Sprintf("%d/%d.jpg", i%64, i), uploadSize)
	}
	unix.Sync()
	s.Deploy(map[string]string{"cluster.yaml": fmt.Sprintf("backup: {targets: {nas: {path: %s}}}\n", target)})
	return s
}

// write adds a file of random data to the volume, and returns its path.
func (s *shop) write(name string, size int) string {
	path := filepath.Join(s.volume, name)
	data := make([]byte, size)
	rand.Read(data)
	s.Check(os.MkdirAll(filepath.Dir(path), 0o755))
	s.Check(os.WriteFile(path, data, 0o644))
	return path
}

func (s *shop) release(round int) time.Duration {
	s.Commit(map[string]string{stage.Path("shop"): fmt.Sprintf(compose, round)})
	began := time.Now()
	s.Push()
	s.Converge()
	return time.Since(began)
}

// backUp requests a backup with a tag, because the schedule could take an hour, and waits for it.
func (s *shop) backUp(name string) {
	began := time.Now()
	tag := "backup/shop/" + name
	options := rig.CommitOptions{Message: "Back up", Key: s.Alice}
	rig.Must[string](s.T)(s.Repo.Tag(s.T.Context(), tag, s.Head(), options))
	s.Check(s.Repo.Push(s.T.Context(), "refs/tags/"+tag))
	s.Any().Jaco("status", "--wait", "--timeout", timeout.String())
	s.awaitBackup(began)
}

// awaitBackup waits until a backup of the uploads that began after the given time has ended, and none is pending.
func (s *shop) awaitBackup(after time.Time) {
	s.Eventually(timeout, "a backup of the uploads", func(st *status.Status) (bool, string) {
		return slices.ContainsFunc(st.Backups, func(b status.Backup) bool {
			isNew := b.Volume == "uploads" && b.SavedAt != nil && b.SavedAt.After(after)
			isPending := len(b.Entries) > 0 && b.Entries[0].Verification == cluster.VerificationPending
			return isNew && b.State == status.BackupOK && !isPending
		}), fmt.Sprintf("%+v", st.Backups)
	})
}

// keepChanging writes a page of a file every 10 ms, so that each backup has to pause the service.
func keepChanging(ctx context.Context, b *testing.B, path string) {
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	defer file.Close() //nolint:staticcheck // Close accepts nil
	page := make([]byte, 4096)
	for offset := int64(0); err == nil && wait.Sleep(ctx, 10*time.Millisecond); offset += 1<<20 + 4096 {
		rand.Read(page)
		_, err = file.WriteAt(page, offset%databaseSize)
	}
	if err != nil {
		b.Error(err)
	}
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }
