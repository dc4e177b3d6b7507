package dashboard

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/txtar"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/rig/browser"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

const (
	// fleetImage is the image behind every image name of the fleet.
	fleetImage = "jaco-stage/fleet:1"
	// fleetTime is the timeout for a change to the whole fleet on a busy machine.
	fleetTime = 6 * time.Minute
	// readmeWidth is the width of the README's picture.
	readmeWidth = 1200
)

var imageLine = regexp.MustCompile(`(?m)^ +image: (\S+)$`)

// fleet is a cluster that runs the applications in testdata/fleet.txtar.
type fleet struct {
	*suite
	files map[string]string // the deployments' files at the head of the branch
}

// TestFleet deploys ten applications on three nodes, checks each page, and saves screenshots in
// tmp/dashboard. Their names start with "ten-". "make picture" copies readme.png from there.
func TestFleet(t *testing.T) {
	stage.Full(t)
	f := newFleet(t)
	f.change("Move the applications to JACO", f.Alice, "")
	f.settle()
	f.change("billing: update to 1.9.0", f.bob, "billing", "1.8.2", "1.9.0")
	f.change("shop: release 2.14.0\n\nAdds gift cards to the checkout.", f.bob, "shop", "2.13.0", "2.14.0")
	f.settle()
	f.sendRequests(t)

	const good, crashing = "shop/api:2.14.0\n", "shop/api:2.15.0\n    environment: {EXIT_AFTER: \"0\"}\n"
	failed := f.change("shop: release 2.15.0 of the API", f.bob, "shop", good, crashing)
	f.Eventually(deployTime, "shop to be rolled back", func(st *status.Status) (bool, string) {
		return stage.Deployment(st, "shop").Sync == status.AxisHeld, stage.Summary(st)
	})
	f.page = browser.Start(t, &f.Member(0).Node.Space, browser.Config{})
	f.capture(t, "fleet-held", "/", "Held")
	f.capture(t, "shop-held", "/deployments/shop", "Held")

	fixed := f.change("shop: fix the API's crash at startup", f.Alice, "shop", crashing, "shop/api:2.15.1\n")
	f.settle()
	f.runJobAndBackups(t)
	f.sendRequests(t)
	f.awaitUsage(t)

	f.open(t, "/", "website")
	must(t, f.page.See(t.Context(), "light", readmeWidth))
	must(t, os.WriteFile(filepath.Join(pictureDirectory(t), "readme.png"), rig.Must[[]byte](t)(f.page.Picture(t.Context())), 0o644))

	f.logInToLog(t, f.Member(0).Token("--read"))
	for _, page := range []struct{ name, path, want string }{
		{"fleet", "/", "website"},
		{"shop", "/deployments/shop", "shop/api:2.15.1"},
		{"shop-details", "/deployments/shop?open=api", "api.1"},
		{"blog", "/deployments/blog", "ghost:5.105"},
		{"log", "/deployments/shop/logs", logLine},
		{"revision", "/revisions/" + fixed, "shop: fix the API's crash"},
		{"revision-failed", "/revisions/" + failed, "shop: release 2.15.0"},
		{"nodes", "/nodes", f.Member(2).Name()},
		{"node", "/nodes/" + f.Member(0).Name(), "cores"},
		{"routes", "/routes", "forward login"},
		{"data", "/data", "~3.0 MiB"},
		{"jobs", "/jobs", "Complete"},
		{"audit", "/audit", "converged"},
		{"entry", "/audit/20", "verified the hash chain"},
	} {
		f.capture(t, page.name, page.path, page.want)
	}
	for _, args := range [][]string{{"status", "shop"}, {"status", "routes"}, {"status", "volumes"}, {"status", "usage", "shop"}, {"status", "nodes", "-o", "wide"}} {
		t.Logf("jaco %s\n%s", strings.Join(args, " "), f.Member(0).Jaco(args...))
	}
}

// newFleet starts the cluster and reads the fleet's files, but deploys nothing.
func newFleet(t *testing.T) *fleet {
	image := rig.WebImage(fleetImage, "1", rig.Must[string](t)(rig.Bin("web")))
	image.Files = map[string]string{"/data/content": strings.Repeat("x", 3<<20)} // Docker copies it into new volumes
	c := stage.NewCluster(t, stage.ClusterConfig{NoInit: true, Images: []rig.Image{image}})
	c.InitOn(c.Member(0), "production")
	c.Join(c.Member(1))
	c.Join(c.Member(2))
	c.MeshReady(deployTime)
	f := &fleet{suite: &suite{Cluster: c, bob: c.NewKey("bob")}, files: map[string]string{}}
	f.commit("Let bob sign", map[string]string{"trust.yaml": trust, "keys/bob.pub": f.bob.Public})
	const backups = "backup:\n  recovery_keys: []\n  cluster: {schedule: \"@daily\"}\n  targets:\n    nas: {local: true, path: %s}\n"
	settings := fmt.Sprintf(backups, filepath.Join(t.TempDir(), "nas"))
	f.commit("Back up to the NAS", map[string]string{"cluster.yaml": settings})
	for _, file := range rig.Must[*txtar.Archive](t)(txtar.ParseFile("testdata/fleet.txtar")).Files {
		f.files[file.Name] = string(file.Data)
	}
	return f
}

// change replaces old and new string pairs in a deployment's compose file, gives the nodes the
// images, and pushes all files. It returns the commit.
func (f *fleet) change(message string, key *rig.Key, deployment string, oldNew ...string) string {
	f.T.Helper()
	changed := slices.Collect(maps.Values(f.files))
	if path := stage.Path(deployment); deployment != "" {
		f.files[path] = strings.NewReplacer(oldNew...).Replace(f.files[path])
		changed = []string{f.files[path]}
	}
	for _, match := range imageLine.FindAllStringSubmatch(strings.Join(changed, "\n"), -1) {
		for _, node := range f.Rig.Nodes {
			f.Check(node.Engine.Tag(f.T.Context(), fleetImage, match[1]))
		}
	}
	commit := rig.Must[string](f.T)(f.Repo.CommitFiles(f.T.Context(), f.files, rig.CommitOptions{Message: message, Key: key}))
	f.Push()
	return commit
}

// settle waits until the head of the branch is deployed. Cluster.Settle does not suit this fleet,
// because it never succeeds once a scheduled job has run.
func (f *fleet) settle() {
	f.T.Helper()
	f.Member(0).Jaco("status", "--wait", "--revision", f.Head(), "--timeout", fleetTime.String())
}

// runJobAndBackups requests the work that is scheduled for the night, and waits for it.
func (f *fleet) runJobAndBackups(t *testing.T) {
	for _, tag := range []string{"run/shop/invoices/december", "backup/shop/today", "backup/blog/today"} {
		rig.Must[string](t)(f.Repo.Tag(t.Context(), tag, f.Head(), rig.CommitOptions{Message: "Run it now", Key: f.Alice}))
		must(t, f.Repo.Push(t.Context(), "refs/tags/"+tag))
	}
	f.Eventually(deployTime, "the job and the backups", func(st *status.Status) (bool, string) {
		ran := slices.ContainsFunc(st.Jobs, func(j status.Job) bool { return len(j.Runs) > 0 && j.Runs[0].Phase == cluster.Complete })
		unsaved := slices.ContainsFunc(st.Backups, func(b status.Backup) bool { return b.Deployment != "cluster" && b.ProvedAt == nil })
		return ran && !unsaved, fmt.Sprintf("%+v\n%+v", st.Jobs, st.Backups)
	}, f.Member(0))
}

// sendRequests requests the shop's routes through the first node, so that their charts have data.
func (f *fleet) sendRequests(t *testing.T) {
	roots := x509.NewCertPool()
	f.Eventually(deployTime, "the certificates", func(st *status.Status) (bool, string) {
		pending := slices.ContainsFunc(st.Certificates, func(c status.Certificate) bool {
			return c.State != status.CertificateValid || !roots.AppendCertsFromPEM([]byte(c.Root))
		})
		return len(st.Certificates) > 0 && !pending, fmt.Sprintf("%+v", st.Certificates)
	}, f.Member(0))
	client := &http.Client{Transport: &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS13},
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return f.Rig.LAN.NetNS.DialContext(ctx, network, net.JoinHostPort(f.Member(0).Node.Address.String(), "443"))
		},
	}}
	defer client.CloseIdleConnections()
	for range 100 {
		for _, url := range []string{"https://shop.example.com/", "https://shop.example.com/api"} {
			if code, body := ask(t, client, http.MethodGet, url); code != http.StatusOK {
				t.Fatalf("%s: status %d: %s", url, code, body)
			}
		}
	}
}

// awaitUsage waits until the nodes, which take a sample every minute, have sampled the shop's API.
func (f *fleet) awaitUsage(t *testing.T) {
	replicas := stage.FindService(f.Member(0).Status(), "shop", "api").Replicas
	replica := replicas[len(replicas)-1].ID // the newest replica of the last slot
	rig.Eventually(t, deployTime, "a usage sample", func(ctx context.Context) (bool, string) {
		out, err := f.Member(0).Run(ctx, "status", "usage", "shop/api", "-o", "json")
		return strings.Contains(out, replica), fmt.Sprint(out, err)
	}, f.Cluster)
}

// open opens a page and waits until it is live and contains want.
func (f *fleet) open(t *testing.T, path, want string) {
	t.Helper()
	must(t, f.page.See(t.Context(), "light", 1280))
	must(t, f.page.Open(t.Context(), local+path))
	f.shows(t, "main", want)
	f.shows(t, "#live", "live")
}

// capture opens a page and saves its screenshots.
func (f *fleet) capture(t *testing.T, name, path, want string) {
	t.Helper()
	f.open(t, path, want)
	pictures(t, f.page, "ten-"+name)
}
