package sim

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

type agentFile = agent.SecretFile

// fleet is a repository of signed commits, created with real git, and the expected result of each
// commit.
type fleet struct {
	bare  string
	steps []step
	// requests holds the IDs of the run request tag objects, indexed like requestName.
	requests []string
	// rebalances is a commit on top of the last step that enables rebalancing. The steps disable
	// it, because no container may start or stop once the cluster has converged.
	rebalances string
	// small is used instead for clusters that lack some of the nodes that this fleet's files name.
	small  *fleet
	routed bool // web has a route
}

// step is a commit of the branch.
type step struct {
	commit string
	// unsigned and sick are commits on top of this step. unsigned has no signature. In sick, the
	// web service never becomes healthy.
	unsigned, sick string
	// restored is a commit on top of this step that restores the database from its newest backup.
	restored string
	what     string
	home     string // the node that the database's volume is pinned to; "" for any
	// availability is the commit's setting for spareNode.
	availability desired.NodeAvailability
	// rotated is set if an earlier commit has requested a rotation of the cluster's keys.
	rotated bool
	// wants holds the expected state of each service after this commit, with keys like "shop/web".
	wants map[string]want
}

// spareNode is the node that some steps drain or pause. Small clusters do not have it.
const spareNode = "n2"

// availabilities is the cycle of spareNode's availability over the steps.
var availabilities = []desired.NodeAvailability{desired.NodeActive, desired.NodeDrain, desired.NodeDrain, desired.NodeActive, desired.NodePause}

// homes lists the node of the database's volume in each step. It is never spareNode while that node
// is drained.
var homes = []string{"n1", "n1", "n3", "n2", "n2", "n2", "n3", "n1", "n2", "n3", "n2", "n1"}

// restoreNode is the node on which a commit restores the database. It hosts the repository, so it
// is never lost permanently.
const restoreNode = "n1"

// unsignedImage is the image in the unsigned commits.
const unsignedImage = "nobody:signed"

// want is the expected state of a service.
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

// extras are optional additions to a fleet's files.
type extras struct {
	compose string // appended to each compose file
	volume  string // fields of the database's volume
	data    string // lines of the database's service
	cluster string // appended to cluster.yaml
	nodes   string // further entries of nodes in cluster.yaml, each after a comma
	routed  bool   // web has a route
	rotates bool   // a commit before each step rotates the CA and the cluster secret
	moves   bool   // each step pins the database's volume to a node from homes
}

// at returns e with the field more and an x-jaco-node for home added to the database's volume.
// Either may be empty.
func (e extras) at(home, more string) extras {
	for _, field := range []string{more, "x-jaco-node: " + home} {
		if field != "" && (home != "" || field == more) {
			e.volume += ", " + field
		}
	}
	e.volume = strings.TrimPrefix(e.volume, ", ")
	return e
}

// newFleet creates the repository once. Each simulation works on a copy.
func newFleet(t *testing.T, more extras) *fleet {
	t.Helper()
	ctx, git := t.Context(), rig.StartGit(t)
	f := &fleet{bare: filepath.Join(t.TempDir(), "fleet.git"), routed: more.routed}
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
		maps.Copy(now, wants)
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
		id := rig.Must[string](t)(repo.Tag(ctx, requestName(i), f.steps[0].commit, rig.CommitOptions{Message: "Run it", Key: alice, Date: requestDate}))
		f.requests = append(f.requests, id)
		run("push", "-q", "origin", fmt.Sprintf("%s:refs/kept/%d", id, i)) // the simulation creates the tag's ref later
	}
	run("push", "-q", "--all", "origin")
	// Drop the refs, because nodes list them every few seconds and only the objects are needed.
	run("-C", f.bare, "pack-refs", "--all")
	if err := os.WriteFile(filepath.Join(f.bare, "packed-refs"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	return f
}

// shop returns the files of the only deployment.
func shop(web string, replicas int, db string, more extras) map[string]string {
	files := map[string]string{"deployments/shop/compose.yaml": fmt.Sprintf(`services:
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
	if more.routed {
		files["deployments/shop/jaco.yaml"] = webRoute
	}
	return files
}

// copy copies the repository to a path and resets its branch to the anchor.
func (f *fleet) copy(to string) error {
	err := os.CopyFS(to, os.DirFS(f.bare))
	if err != nil {
		return err
	}
	// Remove any lock files that were copied.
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
