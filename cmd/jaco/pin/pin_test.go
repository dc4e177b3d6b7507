package pin

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"log"
	"maps"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/gitsync/images"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

const composeFile = "deployments/shop/compose.yaml"

// clone is a fleet repository with the deployment shop, a registry, and the status of a cluster.
type clone struct {
	Options
	t       *testing.T
	image   string // the repository in the registry, which replaces IMAGE in files
	running []status.Replica
}

func newClone(t *testing.T, compose string) *clone {
	server := httptest.NewServer(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	t.Cleanup(server.Close)
	c := &clone{t: t, image: server.Listener.Addr().String() + "/shop"}
	c.Options = Options{Dir: t.TempDir(), Target: "shop", Registry: rig.Must[images.Registry](t)(images.NewRegistry()), Status: c.status}
	c.write("trust.yaml", clustertest.TrustFile(t))
	c.write(composeFile, compose)
	return c
}

func (c *clone) status(context.Context) (*status.Status, error) {
	web := status.Service{Name: "web", Image: c.image + ":stable", Replicas: c.running}
	if len(c.running) > 0 {
		web.Image = c.running[0].Image
	}
	return &status.Status{Deployments: []status.Deployment{{Name: "shop", Services: []status.Service{web}}}}, nil
}

func noNode(context.Context) (*status.Status, error) { return nil, errors.New("no node") }

func (c *clone) write(file, text string) {
	c.t.Helper()
	path := filepath.Join(c.Dir, file)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(strings.ReplaceAll(text, "IMAGE", c.image)), 0o644)); err != nil {
		c.t.Fatal(err)
	}
}

// files returns the text of all files, by path.
func (c *clone) files() map[string]string {
	c.t.Helper()
	files := map[string]string{}
	err := fs.WalkDir(os.DirFS(c.Dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			files[path] = strings.ReplaceAll(string(rig.Must[[]byte](c.t)(os.ReadFile(filepath.Join(c.Dir, path)))), c.image, "IMAGE")
		}
		return err
	})
	if err != nil {
		c.t.Fatal(err)
	}
	return files
}

// publish points a tag to a new index of two images, and returns the digest of the index.
func (c *clone) publish(tag string) string {
	c.t.Helper()
	index := rig.Must[v1.ImageIndex](c.t)(random.Index(16, 1, 2))
	if err := remote.WriteIndex(rig.Must[name.Tag](c.t)(name.NewTag(c.image+":"+tag)), index); err != nil {
		c.t.Fatal(err)
	}
	return rig.Must[v1.Hash](c.t)(index.Digest()).String()
}

// runs adds a replica of web to the status.
func (c *clone) runs(node, tag, digest string) {
	c.running = append(c.running, status.Replica{Node: node, Phase: cluster.Healthy, Image: c.image + ":" + tag, Digest: c.image + "@" + digest})
}

// pin runs the command, and checks that its output or error contains a text.
func (c *clone) pin(want string) error {
	c.t.Helper()
	var out strings.Builder
	err := Run(c.t.Context(), c.Options, &out)
	if err != nil {
		out.WriteString(err.Error())
	}
	if !strings.Contains(out.String(), want) {
		c.t.Errorf("the output lacks %q:\n%s", want, &out)
	}
	return err
}

func (c *clone) wantFile(file, want string) {
	c.t.Helper()
	if got := c.files()[file]; got != want {
		c.t.Errorf("%s:\n%s\nwant:\n%s", file, got, want)
	}
}

const webOnly = "# The shop.\nservices:\n  web:\n    image:   'IMAGE:stable' # IMAGE:stable\n"

func pinnedWeb(digest string) string { return strings.Replace(webOnly, "stable", "stable@"+digest, 1) }

func TestPinKeepsTheRunningImage(t *testing.T) {
	c := newClone(t, webOnly)
	running, newest := c.publish("stable"), c.publish("stable")
	c.runs("n1", "stable", running)
	c.DryRun = true
	c.pin("Dry run")
	c.wantFile(composeFile, webOnly)
	c.DryRun = false
	c.pin("running; the tag has moved")
	c.wantFile(composeFile, pinnedWeb(running))
	c.pin("No file was changed.")

	c.Newest = true
	c.Status = noNode
	c.pin(status.ShortDigest(running) + " → " + status.ShortDigest(newest))
	c.wantFile(composeFile, pinnedWeb(newest))
}

func TestPinFollowsAChangedTag(t *testing.T) {
	c := newClone(t, "")
	old, next := c.publish("1"), c.publish("stable")
	c.runs("n1", "1@"+old, old)
	c.write(composeFile, pinnedWeb(old))
	c.pin("registry")
	c.wantFile(composeFile, pinnedWeb(next))
}

func TestPinNeverUpdatesAPinnedImage(t *testing.T) {
	c := newClone(t, "")
	pinned := c.publish("stable")
	c.write(composeFile, "services: {web: {image: \"IMAGE:stable@"+pinned+"\"}}\n")
	c.runs("n1", "stable@"+pinned, pinned)
	c.publish("stable")
	before := c.files()
	if err := c.pin("already pinned"); err != nil || !maps.Equal(c.files(), before) {
		t.Errorf("got %v, and the files %q", err, c.files())
	}
}

func TestPinGivesANewServiceTheImageOfTheOthers(t *testing.T) {
	c := newClone(t, "services:\n  web: {image: \"IMAGE:stable\"}\n  report: {image: \"IMAGE:stable\"}\n")
	running := c.publish("stable")
	c.runs("n1", "stable", running)
	c.publish("stable")
	if err := c.pin("the tag has moved"); err != nil || strings.Count(c.files()[composeFile], running) != 2 {
		t.Errorf("got %v, and the file:\n%s", err, c.files()[composeFile])
	}
}

func TestPinRefusesToGuess(t *testing.T) {
	for want, arrange := range map[string]func(*clone){
		"it runs several images": func(c *clone) {
			c.runs("n1", "stable", c.publish("stable"))
			c.runs("n2", "stable", c.publish("stable"))
		},
		"look up the running image": func(c *clone) { // the node names an image that the repository lacks
			c.publish("stable")
			c.runs("n1", "stable", "sha256:"+strings.Repeat("0", 64))
		},
		"which image has written its data": func(c *clone) {
			c.publish("stable")
			c.write(composeFile, webOnly+"    volumes: [data:/data]\nvolumes: {data: {}}\n")
		},
		"cannot find out which images run": func(c *clone) {
			c.Status = noNode
		},
		"cannot pin web":                 func(*clone) {}, // the registry lacks the tag
		"no deployment or service shop/": func(c *clone) { c.Target = "shop/api" },
	} {
		c := newClone(t, webOnly)
		arrange(c)
		before := c.files()
		if err := c.pin(want); err == nil || !maps.Equal(c.files(), before) {
			t.Errorf("%s: the error is %v, and the files are %q", want, err, c.files())
		}
	}
}

func TestPinSkipsWhatItCannotEdit(t *testing.T) {
	const compose = `x-base: &base {image: "IMAGE:stable"}
services:
  alias: *base
  merged: {<<: *base}
  local: {image: "IMAGE:stable", pull_policy: never}
  variable: {image: "IMAGE:${TAG:-stable}"}
  parent: {image: "IMAGE:stable"}
  child: {extends: parent}
`
	c := newClone(t, compose)
	c.publish("stable")
	var out strings.Builder
	if err := Run(t.Context(), c.Options, &out); err != nil || strings.Count(out.String(), "skipped: ") != 6 {
		t.Errorf("%v\n%s", err, &out)
	}
	c.wantFile(composeFile, compose)
}

func TestPinWritesVariablesPerEnvironment(t *testing.T) {
	const compose = "services:\n  web:\n    image: IMAGE:${TAG}\n    x-jaco-update: {tag: manual}\n"
	c := newClone(t, compose)
	c.write("trust.yaml", clustertest.TrustFile(t)+"environments: [prod, staging]\n")
	c.write("deployments/shop/env/prod/images.env", "TAG=1\n")
	c.write("deployments/shop/env/staging/images.env", "TAG=2\n")
	digest := c.publish("2")
	c.Target, c.Newest = "shop@staging", true
	c.pin("Edited deployments/shop/env/staging/images.env.")
	c.wantFile("deployments/shop/env/staging/images.env", "TAG=2@"+digest+"\n")
	c.wantFile("deployments/shop/env/prod/images.env", "TAG=1\n")
	c.wantFile(composeFile, compose)
}

// everyImage is a registry that has every tag.
type everyImage struct{}

func (everyImage) Digest(context.Context, string, string) (string, error) {
	return "sha256:" + strings.Repeat("5", 64), nil
}

// TestPinCorpus pins the compose files in the directory $JACO_COMPOSE_CORPUS, or else those of suite reference.
func TestPinCorpus(t *testing.T) {
	dir := os.Getenv("JACO_COMPOSE_CORPUS")
	if dir == "" {
		dir = filepath.Join(rig.Must[string](t)(rig.ModuleRoot()), "tests/e2e/reference/testdata")
	}
	digest, pinned := regexp.MustCompile("@sha256:5{64}"), 0
	for _, file := range rig.Must[[]string](t)(filepath.Glob(filepath.Join(dir, "*.y*ml"))) {
		c := &clone{t: t, image: "IMAGE", Options: Options{Dir: t.TempDir(), Target: "shop", Newest: true, Registry: everyImage{}, Status: noNode}}
		original := string(rig.Must[[]byte](t)(os.ReadFile(file)))
		c.write("trust.yaml", clustertest.TrustFile(t))
		c.write(composeFile, original)
		if err := Run(t.Context(), c.Options, io.Discard); err != nil {
			c.wantFile(composeFile, original) // the file is not valid for JACO
			continue
		}
		edited := c.files()[composeFile]
		if pinned += len(digest.FindAllString(edited, -1)); digest.ReplaceAllString(edited, "") != original {
			t.Errorf("%s has changed beyond its digests:\n%s", file, edited)
		}
		c.pin("No file was changed.")
	}
	if t.Logf("%d images were pinned", pinned); pinned == 0 {
		t.Error("no image was pinned")
	}
}

func TestPinChangesOnlyTheNamedEnvironment(t *testing.T) {
	c := newClone(t, webOnly)
	c.write("trust.yaml", c.files()["trust.yaml"]+"environments: [prod, staging]\n")
	digest := c.publish("stable")
	c.Target, c.Newest = "shop@staging/web", true
	_ = c.pin("shop/web changes: image") // the folder has no staging

	c.write("deployments/shop/env/prod/.env", "")
	c.write("deployments/shop/env/staging/.env", "")
	refusal := c.pin("shop@prod/web changes: image")
	c.wantFile(composeFile, webOnly)

	_, remedy, _ := strings.Cut(refusal.Error(), "--pin ")
	c.Target, c.Newest = strings.CutSuffix(remedy, " --newest")
	_ = c.pin("these services restart: shop@prod/web, shop@staging/web")
	c.wantFile(composeFile, pinnedWeb(digest))
}
