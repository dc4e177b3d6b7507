package archive

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// versionedBucket is a bucket with versioning on a real S3 server. The nodes' account has the
// policy from the documentation.
type versionedBucket struct {
	t           *testing.T
	address     string
	versions    string // the server's directory for noncurrent versions
	admin, node *minio.Client
}

const (
	protectionPage = "../../docs/data/backup-targets.md"
	versionedName  = "acme-backups"
)

// documented returns the only code block in protectionPage that contains a text.
func documented(t *testing.T, text string) string {
	t.Helper()
	page, err := os.ReadFile(protectionPage)
	must(t, err)
	blocks := regexp.MustCompile("(?s)```[a-z]*\n(.*?)```").FindAllStringSubmatch(string(page), -1)
	blocks = slices.DeleteFunc(blocks, func(block []string) bool { return !strings.Contains(block[1], text) })
	if len(blocks) != 1 {
		t.Fatalf("%s has %d code blocks with %s, want 1", protectionPage, len(blocks), text)
	}
	return blocks[0][1]
}

func newVersionedBucket(t *testing.T, objectLock bool) *versionedBucket {
	t.Helper()
	program, root := tool(t, "s3", "versitygw"), t.TempDir()
	for _, name := range []string{"data", "versions", "accounts"} {
		must(t, os.Mkdir(filepath.Join(root, name), 0o755))
	}
	b := &versionedBucket{t: t, address: freeAddress(t), versions: filepath.Join(root, "versions")}
	serve(t, b.address, program, "--access", "admin", "--secret", "admin-secret", "--port", b.address, "--quiet", "--iam-dir", filepath.Join(root, "accounts"),
		"posix", "--sidecar", sidecar(t, root), "--versioning-dir", b.versions, filepath.Join(root, "data"))
	output, err := exec.CommandContext(t.Context(), program, "admin", "--access", "admin", "--secret", "admin-secret", "--endpoint-url", "http://"+b.address,
		"create-user", "--access", "node", "--secret", "node-secret", "--role", "user").CombinedOutput()
	if err != nil {
		t.Fatalf("create the nodes' account: %v\n%s", err, output)
	}
	connect := func(user string) *minio.Client {
		client, err := minio.New(b.address, &minio.Options{Creds: credentials.NewStaticV4(user, user+"-secret", ""), Region: "us-east-1"})
		must(t, err)
		return client
	}
	b.admin, b.node = connect("admin"), connect("node")
	must(t, b.admin.MakeBucket(t.Context(), versionedName, minio.MakeBucketOptions{ObjectLocking: objectLock}))
	if objectLock {
		must(t, b.admin.SetObjectLockConfig(t.Context(), versionedName, new(minio.Compliance), new(uint(30)), new(minio.Days)))
	} else {
		must(t, b.admin.EnableVersioning(t.Context(), versionedName))
	}
	must(t, b.admin.SetBucketPolicy(t.Context(), versionedName, strings.TrimSpace(strings.ReplaceAll(documented(t, "NODE_ACCOUNT"), "NODE_ACCOUNT", "node"))))
	return b
}

func (b *versionedBucket) place(prefix string) Place {
	return Place{Folder: "deployments/shop/1", Password: "shop's", S3: &S3{
		Endpoint: "http://" + b.address, Bucket: versionedName, Prefix: prefix, Region: "us-east-1", AccessKey: "node", SecretKey: "node-secret",
	}}
}

func (b *versionedBucket) list(prefix string, versions bool) (all []minio.ObjectInfo) {
	b.t.Helper()
	for object := range b.admin.ListObjects(b.t.Context(), versionedName, minio.ListObjectsOptions{Prefix: prefix, Recursive: true, WithVersions: versions}) {
		must(b.t, object.Err)
		all = append(all, object)
	}
	return all
}

// boundary returns a whole second on the server's clock that is after every write so far, and
// before every later one.
func (b *versionedBucket) boundary() time.Time {
	b.t.Helper()
	serverTime := func() time.Time {
		_, err := b.admin.PutObject(b.t.Context(), versionedName, "clock", strings.NewReader("x"), 1, minio.PutObjectOptions{SendContentMd5: true})
		must(b.t, err)
		return b.list("clock", false)[0].LastModified
	}
	at := serverTime().Truncate(time.Second).Add(time.Second)
	ticker := time.NewTicker(200 * time.Millisecond)
	defer ticker.Stop()
	for serverTime().Before(at.Add(time.Second)) {
		<-ticker.C
	}
	return at
}

// destroy overwrites every object under a prefix and deletes half of them, with the nodes' account.
// It then tries to delete each version with the given account, which must fail.
func (b *versionedBucket) destroy(prefix string, eraser *minio.Client) {
	b.t.Helper()
	ctx, originals := b.t.Context(), b.list(prefix, true)
	for i, object := range b.list(prefix, false) {
		_, err := b.node.PutObject(ctx, versionedName, object.Key, strings.NewReader("garbage"), 7, minio.PutObjectOptions{SendContentMd5: true})
		if must(b.t, err); i%2 == 0 {
			must(b.t, b.node.RemoveObject(ctx, versionedName, object.Key, minio.RemoveObjectOptions{}))
		}
	}
	for _, version := range originals {
		if !version.IsDeleteMarker && eraser.RemoveObject(ctx, versionedName, version.Key, minio.RemoveObjectOptions{VersionID: version.VersionID}) == nil {
			b.t.Errorf("version %s of %s could be deleted", version.VersionID, version.Key)
		}
	}
	if b.node.SuspendVersioning(ctx, versionedName) == nil {
		b.t.Error("the nodes' account could suspend versioning")
	}
	b.resetTimes(originals)
}

// resetTimes works around a deviation of versitygw 1.8 from S3: it gives a version a new time when
// the version becomes noncurrent.
func (b *versionedBucket) resetTimes(versions []minio.ObjectInfo) {
	b.t.Helper()
	must(b.t, filepath.WalkDir(b.versions, func(path string, entry os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(versions, func(v minio.ObjectInfo) bool { return v.VersionID == entry.Name() }); i >= 0 {
			return os.Chtimes(path, time.Time{}, versions[i].LastModified)
		}
		return nil
	}))
}

// TestDocumentedDeletionTest runs the last step of the bucket's setup with the nodes' key, and with a key that has
// too many rights.
func TestDocumentedDeletionTest(t *testing.T) {
	t.Parallel()
	b := newVersionedBucket(t, false)
	for user, want := range map[string]string{"node": "403\n", "admin": "204\n"} {
		command := exec.CommandContext(t.Context(), "sh", "-eu", "-c", documented(t, "versionId"))
		command.Env = []string{
			"PATH=" + os.Getenv("PATH"), "HOME=" + t.TempDir(),
			"ENDPOINT=http://" + b.address, "REGION=us-east-1", "ACCESS_KEY=" + user, "SECRET_KEY=" + user + "-secret",
		}
		if output, err := command.CombinedOutput(); err != nil || string(output) != want {
			t.Errorf("with the key of %s: %q, %v, want %q", user, output, err, want)
		}
	}
}

// TestRecoverFromVersions destroys a target with the nodes' credentials, and recovers it with the
// documented command.
func TestRecoverFromVersions(t *testing.T) {
	t.Parallel()
	for name, objectLock := range map[string]bool{"versioning": false, "object lock": true} {
		t.Run(name, func(t *testing.T) {
			b, client := newVersionedBucket(t, objectLock), newClient(t)
			place := b.place("jaco/")
			expired, err := client.SaveStream(t.Context(), place, volume, strings.NewReader("yesterday"))
			must(t, err)
			saved, err := client.SaveStream(t.Context(), place, volume, strings.NewReader("orders"))
			must(t, err)
			must(t, client.Remove(t.Context(), place, volume.Cluster, []string{expired.ID})) // retention and maintenance still work
			before := b.boundary()

			eraser := b.node
			if objectLock {
				eraser = b.admin // the lock binds the bucket's owner too
			}
			b.destroy("jaco/", eraser)
			place.Repository = saved.Repository
			if _, err := newClient(t).Snapshots(t.Context(), place, volume); !errors.Is(err, ErrDamaged) && !errors.Is(err, ErrWrongRepository) {
				t.Fatalf("list the destroyed target: error %v", err)
			}

			command := exec.CommandContext(t.Context(), "sh", "-eu", "-c", documented(t, "--s3-version-at"))
			command.Env = []string{
				"PATH=" + os.Getenv("PATH"), "HOME=" + t.TempDir(), "BEFORE=" + before.UTC().Format(time.RFC3339),
				"RCLONE_CONFIG_STORE_TYPE=s3", "RCLONE_CONFIG_STORE_PROVIDER=Other", "RCLONE_CONFIG_STORE_ENDPOINT=http://" + b.address,
				"RCLONE_CONFIG_STORE_REGION=us-east-1", "RCLONE_CONFIG_STORE_ACCESS_KEY_ID=admin", "RCLONE_CONFIG_STORE_SECRET_ACCESS_KEY=admin-secret",
			}
			command.Dir = t.TempDir()
			if output, err := command.CombinedOutput(); err != nil {
				t.Fatalf("the documented recovery failed: %v\n%s", err, output)
			}

			recovered, client := b.place("recovered/"), newClient(t)
			recovered.Repository = saved.Repository
			listed, err := client.Snapshots(t.Context(), recovered, volume)
			if must(t, err); len(listed) != 1 || listed[0] != saved {
				t.Fatalf("listed %+v, want %+v", listed, saved)
			}
			var dump bytes.Buffer
			if must(t, client.RestoreStream(t.Context(), recovered, saved.ID, &dump)); dump.String() != "orders" {
				t.Errorf("restored %q", dump.String())
			}
			_, err = client.SaveStream(t.Context(), recovered, volume, strings.NewReader("more orders"))
			must(t, err)
		})
	}
}
