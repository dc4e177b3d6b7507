package sim

import (
	"bytes"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jaco-sh/jaco/cluster/proof"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// TestVerifiedPromotion promotes a deployment on a cluster that runs both environments. The receipts
// come from real nodes, and the leader changes while the deployment soaks.
func TestVerifiedPromotion(t *testing.T) {
	ctx, git := t.Context(), rig.StartGit(t)
	alice := rig.Must[*rig.Key](t)(git.NewSSHKey(ctx, "alice", "ed25519"))
	f := &fleet{bare: filepath.Join(t.TempDir(), "fleet.git")}
	if err := git.InitBare(ctx, f.bare); err != nil {
		t.Fatal(err)
	}
	repo := rig.Must[*rig.Repo](t)(git.Clone(ctx, f.bare, ""))
	signed := func(message string) rig.CommitOptions { return rig.CommitOptions{Message: message, Key: alice} }
	f.steps = []step{{commit: rig.Must[string](t)(repo.CommitFiles(ctx,
		map[string]string{"trust.yaml": trust, "keys/alice.pub": alice.Public, "cluster.yaml": "sync: {interval: 5s}\n"}, signed("Anchor")))}}
	rig.Must[string](t)(repo.Git(ctx, "push", "origin", "HEAD:refs/heads/main"))

	synctest.Test(t, func(t *testing.T) {
		ctx, w := t.Context(), newWorld(t, f, 3)
		defer w.end()
		if err := w.form(); err != nil {
			t.Fatal(err)
		}
		look := func() *status.Status { return w.machines[0].node.Load().Status() }
		await := func(what string, happened func(*status.Status) bool) {
			t.Helper()
			for end := time.Now().Add(settleTime); !happened(look()); <-time.After(time.Second) {
				if time.Now().After(end) {
					t.Fatalf("waiting for %s: %+v\n%+v\n%s", what, look().Sync, look().Deployments, w.log.tail(20))
				}
			}
		}
		runs := func(name string) func(*status.Status) bool {
			return func(s *status.Status) bool {
				return slices.ContainsFunc(s.Deployments, func(d status.Deployment) bool { return d.Name == name && d.Revision != "" })
			}
		}
		push := func() { rig.Must[string](t)(repo.Git(ctx, "push", "--tags", w.repo, "HEAD:refs/heads/main")) }
		commit := func(files map[string]string) {
			rig.Must[string](t)(repo.CommitFiles(ctx, files, signed("Change")))
			push()
		}
		promote := func(tag string) {
			receipt := rig.Must[string](t)(w.machines[2].node.Load().Receipt(ctx, "shop@staging"))
			rig.Must[string](t)(repo.Tag(ctx, "approve/shop@prod/"+tag, "HEAD", signed("Promote\n\n"+receipt)))
			push()
		}

		const environments = "environments: [staging, prod]\nclusters:\n  "
		commit(map[string]string{"trust.yaml": strings.Replace(trust, "version: 1", "version: 2", 1) +
			environments + fmt.Sprintf("main: {id: %s, environments: [prod, staging]}\n", look().Cluster.ID)})
		await("the environments", func(s *status.Status) bool { return len(s.Cluster.Environments) > 0 })
		commit(map[string]string{"trust.yaml": strings.Replace(trust, "version: 1", "version: 3", 1) +
			`  - {paths: ["deployments/**"], environments: [prod], verified_in: {environment: staging, for: 5m}}` + "\n" +
			environments + look().Keys.ClustersEntry + "\n"})
		commit(map[string]string{
			"deployments/shop/compose.yaml":  "services: {web: {image: \"web:1@sha256:" + strings.Repeat("a", 64) + "\", deploy: {replicas: 3}}}\n",
			"deployments/shop/env/prod/.env": "A=1\n", "deployments/shop/env/staging/.env": "A=2\n",
		})
		await("staging", runs("shop--staging"))
		promote("early")
		await("the rejection", func(s *status.Status) bool {
			return len(s.Sync.Pending) == 1 && strings.Contains(s.Sync.Pending[0].Reason, "tag approve/shop@prod/early: the receipt is too short")
		})

		<-time.After(4 * time.Minute)
		leader := (&player{world: w}).leader()
		leader.stop()
		<-time.After(5 * time.Second)
		leader.start()
		<-time.After(time.Minute)
		if runs("shop")(look()) {
			t.Fatal("production runs without a receipt")
		}
		promote("late")
		await("production", runs("shop"))
		wantPromotionInBundle(t, w.machines[1])
	})
}

// wantPromotionInBundle checks that a node's audit bundle verifies, and shows one promotion.
func wantPromotionInBundle(t *testing.T, m *machine) {
	t.Helper()
	var bundle bytes.Buffer
	if err := m.node.Load().Export(t.Context(), &bundle); err != nil {
		t.Fatal(err)
	}
	if !bytes.Contains(bundle.Bytes(), []byte("healthy in staging for 5m")) {
		t.Error("the audit log has no event for the promotion")
	}
	var promotions []signing.UnitPromotion
	for _, claim := range rig.Must[*proof.BundleReport](t)(proof.VerifyBundle(&bundle, proof.BundleOptions{})).Claims {
		promotions = append(promotions, claim.Promotions...)
	}
	if len(promotions) != 1 || promotions[0].Unit != "shop" || promotions[0].Receipts[0].Node != "n3" {
		t.Errorf("the bundle shows the promotions %+v", promotions)
	}
}
