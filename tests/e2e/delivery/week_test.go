package delivery

import (
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

func TestMain(m *testing.M) { rig.Main(m, "delivery") }

const (
	shop        = "deployments/shop/"
	stagingHost = "staging.shop.test"
	prodHost    = "shop.test"
	mediaHost   = "media.test"
)

// TestWeek runs the steps in order. Each step builds on the state that the previous steps left.
func TestWeek(t *testing.T) {
	w := newTeam(t)
	for _, step := range []struct {
		name string
		play func(*team, *testing.T)
	}{
		{"production gains environments", (*team).gainEnvironments},
		{"twenty builds push at once", (*team).pushConcurrently},
		{"squash merges", (*team).squashMerges},
		{"Renovate", (*team).renovate},
		{"promotion", (*team).promote},
		{"one-off command", (*team).runCommand},
		{"audit", (*team).audit},
	} {
		passed := t.Run(step.name, func(t *testing.T) {
			w.In(t)
			w.staging, w.prod, w.follower = w.Member(0), w.Member(1), w.Member(2)
			step.play(w, t)
			w.synced()
		})
		if !passed {
			return
		}
	}
}

// shopCompose returns shop's compose file. Its responses start with the greeting and $SITE.
func (w *team) shopCompose(greeting string) string {
	return stage.Compose(stage.Service{
		Name: "web", Image: `"` + w.Registry.Name(stage.Image) + `:${WEB_TAG}"`, Replicas: 2,
		Env: map[string]string{"MESSAGE": greeting + " ${SITE}"}, Extra: "    x-jaco-update: {tag: set}\n    env_file: web.env\n",
	}) + "  db:\n    image: " + w.Digests["1"] + "\n    volumes: [data:/data]\nvolumes:\n  data:\n"
}

func (w *team) mediaCompose(message, tag string) string {
	return stage.Compose(stage.Service{Name: "web", Image: w.Registry.Name(stage.Image) + ":" + tag, Replicas: 1, Env: map[string]string{"MESSAGE": message}})
}

func route(host string) string {
	return "routes:\n  - {domain: " + host + ", service: web, port: 8080, tls: off}\n"
}

// imagesEnv returns an images.env with the tag and its digest.
func (w *team) imagesEnv(tag string) string {
	_, digest, _ := strings.Cut(w.Digests[tag], "@")
	return "WEB_TAG=" + tag + "@" + digest + "\n"
}

func (w *team) productionEntry() string {
	return fmt.Sprintf("  production: {id: %q, environments: [prod]}\n", w.prod.Status().Cluster.ID)
}

// gainEnvironments follows the guide for a deployment that already runs. Production must keep its
// containers, and with them its volume.
func (w *team) gainEnvironments(t *testing.T) {
	w.push(w.Alice, map[string]string{
		shop + "compose.yaml": w.shopCompose("hello"), shop + ".env": "SITE=prod\n", shop + "web.env": "",
		shop + "images.env": w.imagesEnv("1"), shop + "jaco.yaml": route(prodHost),
		stage.Path("media"): w.mediaCompose("media", "1"), "deployments/media/jaco.yaml": route(mediaHost),
	})
	w.serves(w.prod, prodHost, "hello prod", "1")
	w.await(w.prod, "shop", status.AxisSynced)
	replicas := w.productionReplicas()

	w.changeTrust(w.productionEntry(), "")
	w.Check(w.Repo.Write(map[string]string{
		shop + "env/prod/.gitkeep": "", shop + "env/staging/.env": "SITE=staging\n",
		shop + "env/staging/images.env": w.imagesEnv("1"), shop + "env/staging/jaco.yaml": route(stagingHost),
	}))
	w.git("mv", shop+".env", shop+"images.env", shop+"jaco.yaml", shop+"env/prod/")
	moved := w.Commit(nil)
	w.Push()
	w.synced()
	w.prod.Jaco("status", "shop@prod", "--wait", "--revision", moved, "--timeout", deployTime.String())
	w.serves(w.staging, stagingHost, "hello staging", "1")
	w.wantProductionUntouched(t, replicas)
}

// wantProductionUntouched fails the test unless production still runs the given replicas.
func (w *team) wantProductionUntouched(t *testing.T, replicas string) {
	t.Helper()
	w.synced()
	if now := w.productionReplicas(); now != replicas {
		t.Errorf("production's replicas changed from %s to %s", replicas, now)
	}
}

// pushConcurrently starts twenty builds at once. Only the newest has the tag 2.
func (w *team) pushConcurrently(t *testing.T) {
	const builds = 20
	replicas := w.productionReplicas()
	failures := make([]error, builds)
	var running sync.WaitGroup
	for i := range builds {
		tag := []string{"1", "3"}[i%2]
		if i == builds-1 {
			tag = "2"
		}
		running.Go(func() { _, failures[i] = w.build(t.Context(), tag, 2+i) })
	}
	running.Wait()
	w.Check(errors.Join(failures...))
	rig.Must[string](t)(w.build(t.Context(), "1", 2)) // a slow build that finishes last
	w.synced()
	if got := w.git("show", "HEAD:"+shop+"env/staging/images.env"); !strings.Contains(got+"\n", w.imagesEnv("2")) {
		t.Fatalf("images.env does not have the newest build:\n%s", got)
	}
	w.staging.Jaco("status", "shop", "--wait", "--timeout", deployTime.String())
	w.serves(w.staging, stagingHost, "hello staging", "2")
	w.wantProductionUntouched(t, replicas)
}

// squash merges a pull request with the given files, as the forge's squash button does. If approval
// is not empty, dev first pushes a tag of that name for the pull request's head.
func (w *team) squash(files map[string]string, approval string) {
	ctx := w.T.Context()
	w.pull()
	w.Check(w.Repo.Checkout(ctx, "pull-request", "main"))
	head := w.CommitAs(w.dev, files)
	if approval != "" {
		w.tag(w.dev, approval, head, "Approve")
	}
	w.Check(w.Repo.Checkout(ctx, "main", ""))
	w.git("merge", "--squash", "pull-request")
	rig.Must[string](w.T)(w.Repo.Commit(ctx, rig.CommitOptions{Message: "A pull request (#1)", Key: w.hub}))
	w.Push()
	w.synced()
}

func (w *team) squashMerges(t *testing.T) {
	replicas := w.productionReplicas()
	w.squash(map[string]string{stage.Path("media"): w.mediaCompose("new media", "1")}, "")
	w.await(w.staging, "media", status.AxisAwaitingApproval)
	w.await(w.follower, "media", status.AxisAwaitingApproval)

	// The waiting proposal delays no other deployment.
	w.squash(map[string]string{shop + "compose.yaml": w.shopCompose("welcome")}, "approve/shop@staging/pr-2")
	w.serves(w.staging, stagingHost, "welcome staging", "2")
	w.await(w.follower, "shop", status.AxisAwaitingApproval)
	w.wantProductionUntouched(t, replicas)
	w.serves(w.prod, mediaHost, "media", "1")

	for _, on := range []stage.Member{w.staging, w.prod} {
		rig.Must[string](t)(w.Repo.Shell(t.Context(), pending(t, on, "media").Command))
		w.notify()
		w.serves(on, mediaHost, "new media", "1")
	}
}

// pending returns a node's description of a change that waits.
func pending(t *testing.T, on stage.Member, unit string) status.Pending {
	t.Helper()
	all := on.Status().Sync.Pending
	for _, p := range all {
		if p.Deployment == unit {
			return p
		}
	}
	t.Fatalf("%s is not among the pending changes: %+v", unit, all)
	return status.Pending{}
}

func (w *team) renovate(*testing.T) {
	w.push(w.hub, map[string]string{stage.Path("media"): w.mediaCompose("new media", "2")})
	w.serves(w.staging, mediaHost, "new media", "2")
	w.serves(w.prod, mediaHost, "new media", "2")
}

// receipt is the output of "jaco status --receipt -o json".
type receipt struct {
	Text    string `json:"receipt"`
	Seconds int    `json:"healthy_seconds"`
}

// receiptAfter waits until staging has been healthy for the given time, and returns its receipt.
func (w *team) receiptAfter(healthy time.Duration) (r receipt) {
	w.T.Helper()
	w.Eventually(deployTime+healthy, "a receipt for "+healthy.String(), func(*status.Status) (bool, string) {
		out, err := w.staging.Run(w.T.Context(), "status", "shop@staging", "--receipt", "-o", "json")
		if err == nil {
			err = json.Unmarshal([]byte(out), &r)
		}
		return err == nil && time.Duration(r.Seconds)*time.Second >= healthy, fmt.Sprintf("%d seconds, %v", r.Seconds, err)
	}, w.staging)
	return r
}

// promote sets the soak time after it has the first receipt, so that this receipt is too short at
// any speed of the machine.
func (w *team) promote(t *testing.T) {
	replicas := w.productionReplicas()
	w.staging.Jaco("status", "shop", "--wait", "--timeout", deployTime.String())
	early := w.receiptAfter(0)
	soak := time.Duration(early.Seconds+20) * time.Second
	keys := w.staging.Jaco("status", "keys")
	entry := regexp.MustCompile(`\S+: \{id: .*ca: .*\}`).FindString(keys)
	if entry == "" {
		t.Fatalf("jaco status keys printed no entry for clusters:\n%s", keys)
	}
	w.changeTrust(w.productionEntry()+"  "+entry+"\n", fmt.Sprintf(", verified_in: {environment: staging, for: %s}", soak))
	commit := rig.Must[string](t)(w.images(t.Context(), "--promote", "shop/staging:prod"))
	w.synced()

	const tooEarly = "approve/shop@prod/too-early"
	w.tag(w.Alice, tooEarly, commit, "Promote\n\n"+early.Text)
	w.Eventually(deployTime, "production to refuse the receipt", func(st *status.Status) (bool, string) {
		d := stage.Deployment(st, "shop")
		return d.Sync == status.AxisAwaitingApproval && strings.Contains(d.Reason, tooEarly), d.Reason
	}, w.prod, w.follower)

	// A receipt does not replace the approval of a signer of production.
	soaked := w.receiptAfter(soak)
	w.tag(w.dev, "approve/shop@prod/by-dev", commit, "Promote\n\n"+soaked.Text)
	w.push(w.dev, map[string]string{"README.md": "The next commit is verified together with the tag.\n"})
	w.wantProductionUntouched(t, replicas)
	w.await(w.follower, "shop", status.AxisAwaitingApproval)

	w.tag(w.Alice, "approve/shop@prod/soaked", commit, "Promote\n\n"+soaked.Text)
	w.await(w.follower, "shop", status.AxisSynced)
	w.prod.Jaco("status", "shop", "--wait", "--timeout", deployTime.String())
	w.serves(w.follower, prodHost, "welcome prod", "2")
}

// runCommand requests a command that connects to the service. Only production may run it, and only
// for a signer of production.
func (w *team) runCommand(t *testing.T) {
	const command = "-probe http://web:8080/healthz"
	w.tag(w.Alice, "exec/shop@prod/web/check", w.Head(), command)
	w.prod.Jaco("status", "shop", "--wait", "--timeout", deployTime.String())
	w.tag(w.dev, "exec/shop@prod/web/by-dev", w.Head(), command)
	w.Eventually(deployTime, "production to refuse dev's tag", func(*status.Status) (bool, string) {
		out := w.prod.Jaco("status")
		return strings.Contains(out, "exec/shop@prod/web/by-dev"), out
	}, w.prod)
	for _, on := range []stage.Member{w.prod, w.staging} {
		var ran []string
		for _, a := range stage.Deployment(on.Status(), "shop").Actions {
			if a.Run != nil {
				ran = append(ran, a.Tag)
			}
		}
		if got, want := strings.Join(ran, " "), map[string]string{w.prod.Name(): "exec/shop@prod/web/check"}[on.Name()]; got != want {
			t.Errorf("the cluster of %s ran the commands %q, want %q:\n%s", on.Name(), got, want, on.Jaco("status", "shop"))
		}
	}
	if log := w.prod.Jaco("audit", "-o", "json"); !strings.Contains(log, "exec/shop@prod/web/check") {
		t.Errorf("the audit log does not have the command:\n%s", log)
	}
}

// audit verifies each cluster's history offline, and checks that no node ever refused a commit or a
// claim.
func (w *team) audit(t *testing.T) {
	for _, on := range []stage.Member{w.staging, w.follower} {
		bundle := filepath.Join(on.Node.Dir, "audit.bundle")
		on.Jaco("audit", "export", "--output", bundle)
		out := on.Jaco("audit", "verify", "--anchor", w.Anchor, "--bundle", bundle)
		if promoted := strings.Contains(out, "promoted shop"); promoted != (on.Name() == w.follower.Name()) {
			t.Errorf("only production's history has a receipt, but the bundle of %s gives:\n%s", on.Name(), out)
		}
		for _, kind := range []string{string(cluster.KindRecordRefusal), "leader-misbehaviour"} {
			var entries []json.RawMessage
			out := on.Jaco("audit", "--type", kind, "-o", "json")
			if w.Check(json.Unmarshal([]byte(out), &entries)); len(entries) > 0 {
				t.Errorf("the audit log of %s has entries of the type %s:\n%s", on.Name(), kind, out)
			}
		}
	}
}
