package sim

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/tests/rig"
)

type agentFile = agent.SecretFile

// fleet is a repository with signed commits, made by git itself, and what each step means.
type fleet struct {
	bare  string
	steps []step
	// requests are the tag objects that ask for runs, by requestName.
	requests []string
	// rebalances is a commit on top of the last step whose replicas move by themselves. Those
	// of the steps do not: nothing may happen once the cluster is whole.
	rebalances string
	// small is what clusters have that lack the nodes which the files name.
	small *fleet
}

// step is a commit of the branch.
type step struct {
	commit string
	// unsigned is a commit on top that nobody signed, sick one whose web is never healthy.
	unsigned, sick string
	// restored is one on top that has the database begin from its newest backup.
	restored string
	what     string
	home     string // the node that the database's data is to be on; "" for any
	// availability is what the commit says of spareNode.
	availability desired.NodeAvailability
	// rotated is set if an earlier commit has requested a rotation of the cluster's keys.
	rotated bool
	// wants are the replicas of each service, "shop/web", behind it.
	wants map[string]want
}

// spareNode is drained and paused now and then. Small clusters do not have it.
const spareNode = "n2"

// availabilities are those of spareNode in the steps, in turn.
var availabilities = []desired.NodeAvailability{desired.NodeActive, desired.NodeDrain, desired.NodeDrain, desired.NodeActive, desired.NodePause}

// homes are where the data of the database is to be in the steps, in turn: not on spareNode while
// that is drained.
var homes = []string{"n1", "n1", "n3", "n2", "n2", "n2", "n3", "n1", "n2", "n3", "n2", "n1"}

// restoreNode is where a commit restores the database. It has the repository, and never goes for good.
const restoreNode = "n1"

// unsignedImage is that of the commits that nobody signed.
const unsignedImage = "nobody:signed"

// want is what a service is to be.
type want struct {
	replicas int
	image    string
}

const trust = `version: 1
root: {threshold: 1, signers: [alice]}
signers:
  alice: {keys: [keys/alice.pub]}
rules:
  - {paths: ["deployments/**"], approvals: 1}
`

// extras are what a fleet has beside its services.
type extras struct {
	compose string // at the end of each compose file
	volume  string // of the database's volume
	data    string // of the database's service
	cluster string // of cluster.yaml
	nodes   string // further entries of nodes in cluster.yaml, each after a comma
	rotates bool   // a commit before each step rotates the CA and the cluster secret
	moves   bool   // each step has the database's data on one of homes
}

// at is what the database's volume says, on a node and with one more field.
func (e extras) at(home, more string) extras {
	for _, field := range []string{more, "x-jaco-node: " + home} {
		if field != "" && (home != "" || field == more) {
			e.volume += ", " + field
		}
	}
	e.volume = strings.TrimPrefix(e.volume, ", ")
	return e
}

// newFleet makes the history once; simulations get copies of it.
func newFleet(t *testing.T, more extras) *fleet {
	t.Helper()
	ctx, git := t.Context(), rig.StartGit(t)
	f := &fleet{bare: filepath.Join(t.TempDir(), "fleet.git")}
	alice := rig.Must[*rig.Key](t)(git.NewSSHKey(ctx, "alice", "ed25519"))
	if err := git.InitBare(ctx, f.bare); err != nil {
		t.Fatal(err)
	}
	repo := rig.Must[*rig.Repo](t)(git.Clone(ctx, f.bare, ""))
	wants, availability := map[string]want{}, desired.NodeActive
	home, rotated := "", false
	commit := func(what string, files map[string]string) {
		id := rig.Must[string](t)(repo.CommitFiles(ctx, files, rig.CommitOptions{Message: what, Key: alice}))
		now := map[string]want{}
		for name, w := range wants {
			now[name] = w
		}
		f.steps = append(f.steps, step{commit: id, what: what, home: home, availability: availability, rotated: rotated, wants: now})
	}
	commit("the anchor", map[string]string{"trust.yaml": trust, "keys/alice.pub": alice.Public, "cluster.yaml": "sync: {interval: 5s}\n"})
	for i := range 12 {
		if more.moves {
			home = homes[i%len(homes)]
		}
		if more.rotates {
			rotated = true
			policy := strings.Replace(trust, "version: 1", fmt.Sprintf("version: %d\ncluster_keys: {ca: %[1]d, secret: %[1]d}", i+2), 1)
			rig.Must[string](t)(repo.CommitFiles(ctx, map[string]string{"trust.yaml": policy}, rig.CommitOptions{Message: "Rotate the keys", Key: alice}))
		}
		image, replicas := fmt.Sprintf("web:%d", i+1), 1+i%4
		wants["shop/web"] = want{replicas, image}
		wants["shop/db"] = want{1, fmt.Sprintf("db:%d", 1+i/3)}
		files := shop(image, replicas, wants["shop/db"].image, more.at(home, ""))
		availability = availabilities[i%len(availabilities)]
		files["cluster.yaml"] = fmt.Sprintf("sync: {interval: 5s}\nrebalance: false\nnodes: {%s: {availability: %s}%s}\n", spareNode, availability, more.nodes) + more.cluster
		commit(fmt.Sprintf("%d replicas of %s, %s is at %s", replicas, image, spareNode, availability), files)
	}
	if err := repo.Push(ctx); err != nil {
		t.Fatal(err)
	}
	files := shop("web:spread", 2*rebalanceMachines, "db:spread", more)
	files["cluster.yaml"] = "sync: {interval: 5s}\n"
	f.rebalances = rig.Must[string](t)(repo.CommitFiles(ctx, files, rig.CommitOptions{Message: "Rebalance", Key: alice}))
	run := func(args ...string) string { return rig.Must[string](t)(repo.Git(ctx, args...)) }
	run("branch", "rebalances")
	for i := range f.steps {
		run("checkout", "-q", f.steps[i].commit)
		f.steps[i].unsigned = rig.Must[string](t)(repo.CommitFiles(ctx, map[string]string{
			"deployments/shop/compose.yaml": "services:\n  web:\n    image: " + unsignedImage + "\n",
		}, rig.CommitOptions{Message: "Not signed"}))
		run("branch", fmt.Sprintf("unsigned-%d", i))
		if web, ok := f.steps[i].wants["shop/web"]; ok {
			run("checkout", "-q", f.steps[i].commit)
			f.steps[i].sick = rig.Must[string](t)(repo.CommitFiles(ctx, shop("web-sick", web.replicas, "db:next", more.at(f.steps[i].home, "")), rig.CommitOptions{Message: "Sick", Key: alice}))
			run("branch", fmt.Sprintf("sick-%d", i))
			if more.volume == "" {
				continue
			}
			run("checkout", "-q", f.steps[i].commit)
			to := ""
			if more.moves {
				to = restoreNode
			}
			again := more.at(to, "x-jaco-restore: latest")
			f.steps[i].restored = rig.Must[string](t)(repo.CommitFiles(ctx, shop(web.image, web.replicas, f.steps[i].wants["shop/db"].image, again), rig.CommitOptions{Message: "Restore", Key: alice}))
			run("branch", fmt.Sprintf("restored-%d", i))
		}
	}
	for i := range requests {
		id := rig.Must[string](t)(repo.Tag(ctx, requestName(i), f.steps[0].commit, rig.CommitOptions{Message: "Run it", Key: alice, Date: simStart}))
		f.requests = append(f.requests, id)
		run("push", "-q", "origin", fmt.Sprintf("%s:refs/kept/%d", id, i)) // its ref comes in the simulation
	}
	run("push", "-q", "--all", "origin")
	// Nodes list the references every few seconds. The objects are enough.
	run("-C", f.bare, "pack-refs", "--all")
	if err := os.WriteFile(filepath.Join(f.bare, "packed-refs"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	return f
}

// shop are the files of the only deployment.
func shop(web string, replicas int, db string, more extras) map[string]string {
	return map[string]string{"deployments/shop/compose.yaml": fmt.Sprintf(`services:
  web:
    image: %s
    deploy: {replicas: %d}
    stop_grace_period: 1s
    healthcheck: {test: [CMD, "true"], interval: 2s}
  db:
    image: %s
    volumes: ["data:/data"]
%svolumes: {data: {%s}}
`, web, replicas, db, more.data, more.volume) + more.compose}
}

// copy makes a repository of its own at a path, whose branch stands at the anchor.
func (f *fleet) copy(to string) error {
	err := os.CopyFS(to, os.DirFS(f.bare))
	if err != nil {
		return err
	}
	// A pack that is written to would be another simulation's too.
	err = filepath.WalkDir(to, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && strings.HasSuffix(path, ".lock") {
			err = os.Remove(path)
		}
		return err
	})
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(to, "refs", "heads", "main"), []byte(f.steps[0].commit+"\n"), 0o644)
}
