package backups

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/archive"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// pinned returns a compose file with a service that is constrained to node. Its volume has the
// given options.
func pinned(node, options string) string {
	return fmt.Sprintf(`services:
  web:
    image: "%s:1"
    pull_policy: never
    volumes: ["data:/data"]
    deploy: {placement: {constraints: ["node.hostname == %s"]}, update_config: {monitor: 1s}}
volumes:
  data: {%s}
`, stage.Image, node, options)
}

// dataFile returns the path of a file in the volume of a deployment's running replica.
func dataFile(t *testing.T, c *stage.Cluster, deployment string) string {
	t.Helper()
	for _, one := range c.Containers() {
		if one.Labels["sh.jaco.deployment"] == deployment && one.State == "running" {
			details := rig.Must[rig.Details](t)(c.Named(one.Node).Node.Engine.Inspect(t.Context(), one.ID))
			return fmt.Sprintf("/proc/%d/root/data/file", details.State.Pid)
		}
	}
	t.Fatalf("%s is not running", deployment)
	return ""
}

// peersOf returns RPC clients for the other nodes that authenticate with m's certificate.
func peersOf(t *testing.T, m stage.Member) *rpc.Peers {
	t.Helper()
	id := rig.Must[*identity.Identity](t)(datadir.Identity(m.DataDir, time.Now).Load())
	members := rig.Must[datadir.Membership](t)(datadir.LoadMembership(m.DataDir)).Peers
	peers := rpc.NewPeers(func(node string) (string, *tls.Config, error) {
		peer := members[slices.IndexFunc(members, func(p rpc.MemberKey) bool { return p.Name == node })]
		return peer.Address, id.ClientConfig(node, identity.ProtocolGRPC, func(key [32]byte) (string, bool) { return node, key == peer.Key }), nil
	}, slog.New(slog.DiscardHandler))
	peers.Dial = m.Node.NetNS.DialContext
	t.Cleanup(func() { peers.Keep(nil) })
	return peers
}

// everyMinuteTo returns the volume option for a backup to target every minute.
func everyMinuteTo(target string) string {
	return `x-jaco-backup: {to: ` + target + `, schedule: "* * * * *"}`
}

// TestWorkerHoldsOnlyItsOwnSecrets runs shop on a non-voter and bank on the voter. The non-voter
// backs up shop, also without the voter, and can open neither bank's backups nor the cluster's state.
func TestWorkerHoldsOnlyItsOwnSecrets(t *testing.T) {
	stage.Full(t)
	t.Parallel()
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 2, Transport: stage.HTTP})
	voter, worker := c.Members()[0], c.Members()[1]
	s3, nas := rig.Must[*rig.S3](t)(rig.ServeS3(t.Context(), &c.Rig.LAN.Space)), filepath.Join(t.TempDir(), "nas")
	recipient := strings.TrimSpace(voter.Jaco("status", "recipient", "cluster"))
	encrypt := func(secret string) string { return rig.Must[string](t)(stage.Encrypt(recipient, []byte(secret))) }
	password, secretKey, registry := encrypt("the target's password"), encrypt(s3.SecretKey), encrypt("an unused registry's password")
	clusterFile := func(password, previous string) string {
		return fmt.Sprintf(`registries: {registry.example.com: {username: deploy, password: %q}}
backup:
  cluster: {to: nas, schedule: "* * * * *"}
  targets:
    nas: {local: true, path: %s, password: %q, previous_passwords: [%s]}
    main: {s3: {endpoint: %q, insecure: true, bucket: %s, access_key: %s, secret_key: %q}}
`, registry, nas, password, previous, s3.Addr, s3.Bucket, s3.AccessKey, secretKey)
	}
	c.Deploy(map[string]string{
		"cluster.yaml":     clusterFile(password, ""),
		stage.Path("shop"): pinned(worker.Name(), everyMinuteTo("nas")),
		stage.Path("blog"): pinned(worker.Name(), everyMinuteTo("main")),
		stage.Path("bank"): pinned(voter.Name(), everyMinuteTo("nas")),
	})
	c.Settle(settleTime)
	c.Check(os.WriteFile(dataFile(t, c, "bank"), []byte("accounts"), 0o600))
	written := time.Now()
	c.EventuallyAny(2*settleTime, "verified backups of three volumes and of the state", func(st *status.Status) (bool, string) {
		pending := slices.ContainsFunc(st.Backups, func(b status.Backup) bool {
			return b.State != status.BackupOK || b.ProvedAt == nil || b.SavedAt.Before(written) || len(b.Warnings) > 0
		})
		return len(st.Backups) == 4 && !pending, fmt.Sprintf("%+v", st.Backups)
	})
	if said := worker.JacoFails(1, "bootstrap", "backup", "key"); !strings.Contains(said, "run this command on one of: "+voter.Name()) {
		t.Errorf("backup key on the non-voter = %s, want it to name the voter", said)
	}

	peers, ctx := peersOf(t, worker), t.Context()
	wantForbidden := func(what string, err error) {
		t.Helper()
		if !errors.Is(err, rpc.ErrForbidden) {
			t.Errorf("%s: error %v, want ErrForbidden", what, err)
		}
	}
	_, err := peers.UnitKey(ctx, voter.Name(), identity.ClusterUnit)
	wantForbidden("the identity of cluster.yaml", err)
	for name, encrypted := range map[string]string{"the target's password": password, "the registry's password": registry} {
		_, err := peers.Decrypt(ctx, voter.Name(), rpc.ClusterValue{Encrypted: encrypted, ForBackups: true})
		wantForbidden(name, err)
	}
	own := rig.Must[[]string](t)(peers.RepositoryPasswords(ctx, voter.Name(), verified.BackupRepository{Target: "nas", Deployment: "shop"}))
	client := archive.New(rig.Must[string](t)(rig.Bin("jacod")), t.TempDir(), archive.Config{})
	for _, name := range []cluster.DataName{{Deployment: "shop"}, {Deployment: "bank", Volume: "data"}, {Deployment: cluster.StateBackup, Volume: voter.Name()}} {
		folder, printed, _ := strings.Cut(strings.TrimSpace(voter.Jaco("bootstrap", "backup", "key", "nas", "--deployment", name.Deployment)), "\t")
		if listed, err := client.Snapshots(ctx, archive.Place{Path: nas, Folder: folder, Password: printed}, archive.Source{}); len(listed) == 0 {
			t.Errorf("the operator's password lists no backup of %s: %v", name.Deployment, err)
		}
		if name.Deployment == "shop" {
			if printed != own[0] {
				t.Error("the operator and the non-voter get different passwords for shop")
			}
			continue
		}
		if _, err := client.Snapshots(ctx, archive.Place{Path: nas, Folder: folder, Password: own[0]}, archive.Source{}); !errors.Is(err, archive.ErrPassword) {
			t.Errorf("open %s with the password of shop: error %v, want ErrPassword", folder, err)
		}
		_, err := peers.RepositoryPasswords(ctx, voter.Name(), verified.BackupRepository{Target: "nas", Deployment: name.Deployment})
		wantForbidden("the passwords of "+name.Deployment, err)
		request := &rpc.BackupRequest{Action: rpc.BackupList, Series: verified.BackupSeries{Target: "nas", Name: name}}
		wantForbidden("the backups of "+name.String(), peers.AccessBackups(ctx, voter.Name(), request, io.Discard))
	}

	// A signed restore gives the non-voter the data of one volume, but no password.
	c.Deploy(map[string]string{stage.Path("staging"): pinned(worker.Name(), "x-jaco-restore: {backup: latest, from: nas, volume: bank/data}")})
	c.Settle(settleTime)
	if got, err := os.ReadFile(dataFile(t, c, "staging")); string(got) != "accounts" {
		t.Errorf("staging restored %q, error %v", got, err)
	}
	_, err = peers.RepositoryPasswords(ctx, voter.Name(), verified.BackupRepository{Target: "nas", Deployment: "bank"})
	wantForbidden("the passwords of bank after the restore", err)

	// After a password change, new backups go to a repository that the old password does not open.
	c.Deploy(map[string]string{"cluster.yaml": clusterFile(encrypt("the new password"), strconv.Quote(password))})
	c.Settle(settleTime)
	changed := rig.Must[[]string](t)(peers.RepositoryPasswords(ctx, voter.Name(), verified.BackupRepository{Target: "nas", Deployment: "shop"}))
	if changed[0] == own[0] || changed[1] != own[0] {
		t.Fatal("the passwords of shop are not the new one followed by the old one")
	}
	awaitBackup := func(desc string) {
		t.Helper()
		now, shop := time.Now(), archive.Place{Path: nas, Folder: cluster.BackupFolder("shop", changed[0]), Password: changed[0]}
		rig.Eventually(t, 2*settleTime, desc, func(ctx context.Context) (bool, string) {
			listed, err := client.Snapshots(ctx, shop, archive.Source{})
			return len(listed) > 0 && listed[len(listed)-1].At.After(now), fmt.Sprintf("%d backups, error %v", len(listed), err)
		}, c)
	}
	awaitBackup("a backup of shop with the new password")
	c.Check(voter.Node.PowerOff(ctx))
	awaitBackup("a backup of shop without the voter")
}
