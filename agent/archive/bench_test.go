package archive

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

// restic runs Debian's restic with the same priority as the archive worker.
func restic(b *testing.B, repository string, arguments ...string) time.Duration {
	b.Helper()
	command := exec.CommandContext(b.Context(), "nice", append([]string{"-n", "19", "ionice", "-c", "3", "restic", "--quiet", "--repo", repository}, arguments...)...)
	command.Env = append(os.Environ(), "RESTIC_PASSWORD=correct horse", "RESTIC_CACHE_DIR="+repository+".cache")
	began := time.Now()
	if output, err := command.CombinedOutput(); err != nil {
		b.Fatalf("restic %q: %v\n%s", arguments, err, output)
	}
	return time.Since(began)
}

// parts creates a volume of b.N parts of 64 MiB. Each has one large file, some medium files and
// many small files.
func parts(b *testing.B) string {
	b.Helper()
	random := rand.New(rand.NewPCG(19, 20))
	root := filepath.Join(b.TempDir(), "volume")
	for i := range b.N {
		part := filepath.Join(root, fmt.Sprint(i))
		write(b, random, filepath.Join(part, "large"), 40<<20)
		for j := range 20 {
			write(b, random, filepath.Join(part, "middling", fmt.Sprint(j)), 1<<20)
		}
		for j := range 512 {
			write(b, random, filepath.Join(part, "small", fmt.Sprint(j)), 8<<10)
		}
	}
	return root
}

// report reports the results of this package and of restic.
func report(b *testing.B, ours, theirs time.Duration) {
	b.ReportMetric(float64(ours)/float64(b.N), "ns/part")
	b.ReportMetric(float64(theirs)/float64(b.N), "ns/part-restic")
}

// BenchmarkSave saves a volume for the first time.
func BenchmarkSave(b *testing.B) {
	root, client, place := parts(b), newClient(b), newPlace(b)
	other := filepath.Join(b.TempDir(), "restic")
	restic(b, other, "init")
	_, err := client.SaveFiles(b.Context(), place, volume, b.TempDir())
	must(b, err)
	syscall.Sync()
	theirs := restic(b, other, "backup", root)
	syscall.Sync()
	began := time.Now()
	_, err = client.SaveFiles(b.Context(), place, volume, root)
	must(b, err)
	report(b, time.Since(began), theirs)
}

// BenchmarkRestore restores a volume.
func BenchmarkRestore(b *testing.B) {
	root, client, place := parts(b), newClient(b), newPlace(b)
	other := filepath.Join(b.TempDir(), "restic")
	restic(b, other, "init")
	restic(b, other, "backup", root)
	saved, err := client.SaveFiles(b.Context(), place, volume, root)
	must(b, err)
	syscall.Sync()
	to := b.TempDir()
	theirs := restic(b, other, "restore", "latest", "--target", to)
	began := time.Now()
	must(b, syncFileSystem(to)) // RestoreFiles also syncs
	theirs += time.Since(began)
	began = time.Now()
	must(b, client.RestoreFiles(b.Context(), place, saved.ID, b.TempDir()))
	report(b, time.Since(began), theirs)
}

// BenchmarkMemory runs every operation on b.N times 10,000 small files, and reports the peak memory
// of the largest worker.
func BenchmarkMemory(b *testing.B) {
	random := rand.New(rand.NewPCG(21, 22))
	client, place, root := newClient(b), newPlace(b), b.TempDir()
	for i := range 10_000 * b.N {
		path := filepath.Join(root, fmt.Sprint(i/1000), fmt.Sprint("message-", i, ".eml"))
		write(b, random, path, 64+random.IntN(256))
	}
	b.ResetTimer()
	saved, err := client.SaveFiles(b.Context(), place, volume, root)
	must(b, err)
	_, err = client.SaveFiles(b.Context(), place, volume, root)
	must(b, err)
	to := b.TempDir()
	must(b, client.RestoreFiles(b.Context(), place, saved.ID, to))
	must(b, client.Compare(b.Context(), place, saved.ID, to))
	must(b, client.Remove(b.Context(), place, volume.Cluster, []string{saved.ID}))
	var usage syscall.Rusage
	must(b, syscall.Getrusage(syscall.RUSAGE_CHILDREN, &usage))
	b.ReportMetric(float64(usage.Maxrss)/1024, "MiB")
}
