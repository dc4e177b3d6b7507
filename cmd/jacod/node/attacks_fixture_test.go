package node

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verifier"
	"github.com/jaco-sh/jaco/cmd/jacod/node/raftlog"
	"github.com/jaco-sh/jaco/cmd/jacod/node/reposync"
	"github.com/jaco-sh/jaco/gitsync"
	"github.com/jaco-sh/jaco/signing"
)

// attackCluster is the cluster ID in all attack cases.
const attackCluster = "0123456789abcdef"

// attackFixture is the fixture for one attack case: a repository, a log, and the nodes that follow
// the log.
type attackFixture struct {
	t      *testing.T
	bare   string
	labels map[string]signing.Hash
	clock  *attackClock
	log    *attackLog
	syncer *gitsync.Syncer
	rules  signing.Rules

	leader, current, behind, joining *attackNode
}

// attackClock is the clock shared by all nodes and the log.
type attackClock struct {
	mu  sync.Mutex // guards the field below
	now time.Time
}

func (c *attackClock) read() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.now
}

func (c *attackClock) set(to time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.now = to
}

// newAttackFixture unpacks a case's history into a bare repository that has no branch yet.
func newAttackFixture(t *testing.T, name string) *attackFixture {
	t.Helper()
	return unpackAttack(t, filepath.Join(attacksDir, name, "history.bundle"))
}

func unpackAttack(t *testing.T, bundle string) *attackFixture {
	t.Helper()
	bundle, err := filepath.Abs(bundle)
	check(t, err)
	f := &attackFixture{
		t: t, bare: filepath.Join(t.TempDir(), "fleet.git"), labels: make(map[string]signing.Hash),
		clock: &attackClock{now: attackTime},
	}
	f.git("", "init", "-q", "--bare", f.bare)
	f.git("", "-C", f.bare, "-c", "transfer.fsckObjects=false", "fetch", "-q", bundle, "refs/labels/*:refs/labels/*")
	for label, text := range bundleRefs(t, bundle) {
		id, err := signing.ParseHash(text)
		check(t, err)
		f.labels[label] = id
	}
	return f
}

func (f *attackFixture) git(stdin string, args ...string) []byte {
	f.t.Helper()
	cmd := exec.CommandContext(f.t.Context(), "git", args...)
	cmd.Env = append(cmd.Environ(), "GIT_CONFIG_NOSYSTEM=1", "GIT_CONFIG_GLOBAL=/dev/null", "LC_ALL=C")
	cmd.Stdin = strings.NewReader(stdin)
	out, err := cmd.Output()
	if err != nil {
		if exit, ok := errors.AsType[*exec.ExitError](err); ok {
			out = exit.Stderr
		}
		f.t.Fatalf("git %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

// id returns the commit or tag that a label names.
func (f *attackFixture) id(label string) signing.Hash {
	f.t.Helper()
	id, found := f.labels[label]
	if !found {
		f.t.Fatalf("make.sh makes no label %q", label)
	}
	return id
}

// nameOf returns the alphabetically first label of id, or the ID itself if it has no label.
func (f *attackFixture) nameOf(id signing.Hash) string {
	var names []string
	for name, labelled := range f.labels {
		if labelled == id {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return id.String()
	}
	return slices.Min(names)
}

// publish sets the repository's refs to exactly those of a step. It updates the branch last,
// because the sync may observe each update separately.
func (f *attackFixture) publish(step attackStep) {
	f.t.Helper()
	f.log.forget()
	var updates strings.Builder
	for line := range strings.Lines(string(f.git("", "-C", f.bare, "for-each-ref", "--format=%(refname)", "refs/tags"))) {
		if ref := strings.TrimSpace(line); step.Tags[strings.TrimPrefix(ref, "refs/tags/")] == "" {
			fmt.Fprintf(&updates, "delete %s\n", ref)
		}
	}
	for name, label := range step.Tags {
		fmt.Fprintf(&updates, "update refs/tags/%s %s\n", name, f.id(label))
	}
	f.git(updates.String(), "-C", f.bare, "update-ref", "--stdin")
	f.git("", "-C", f.bare, "update-ref", "refs/heads/main", f.id(step.Push).String())
}

// begin brings the cluster to its state before the attack. All nodes pin the anchor, except for the
// joining node, which pins a join token's checkpoint.
func (f *attackFixture) begin(format uint32) {
	f.t.Helper()
	anchor := f.id("anchor")
	f.rules = cluster.RulesOf(format)
	f.leader = newAttackNode(f, "the leader")
	f.log = &attackLog{t: f.t, clock: f.clock, leader: f.leader}
	f.log.apply(&cluster.InitCluster{
		Meta: cluster.Meta{ID: attackCluster, Name: "test", CA: []byte("pem"), Repo: cluster.Repo{URL: f.bare, Branch: "main"}, Anchor: anchor},
		Node: cluster.Node{Name: "n1", Address: "127.0.0.1:7000", CertificateKey: [32]byte{1}, SealKey: "age1x", State: cluster.NodeReady},
	})
	f.log.apply(&cluster.SetFormat{Format: format})
	objects := f.allObjects()
	f.leader.pin(objects, anchor)
	f.log.apply(&cluster.PutObjects{Objects: anchorObjects(f.t, f.source(objects), anchor)})
	for _, n := range []struct {
		to   **attackNode
		name string
	}{{&f.current, "the node that is up to date"}, {&f.behind, "the node that was behind"}} {
		*n.to = newAttackNode(f, n.name)
		(*n.to).pin(objects, anchor)
	}
	config := gitsync.DefaultConfig()
	config.Repository.URL = f.bare
	config.Interval = func() time.Duration { return time.Hour } // fetch only on Refresh
	syncer, err := gitsync.New(config, reposync.Evaluator{Verifier: f.leader.verifier}, f.log)
	check(f.t, err)
	f.syncer = syncer
	f.git("", "-C", f.bare, "update-ref", "refs/heads/main", f.id("base").String())
	f.run("the sync", syncer.Run)
	if head, err := syncer.Refresh(f.t.Context()); err != nil || head != f.id("base") {
		f.t.Fatalf("base: %s, %v", head, err)
	}
	if at := f.leader.verifier.Record().Position.Commit; at != f.id("base") {
		f.t.Fatalf("accepted before the attack is %s: %+v", f.nameOf(at), f.log.refused(f.id("base")))
	}
	token, err := f.leader.verifier.Checkpoint(f.leader.state.Read())
	check(f.t, err)
	f.joining = newAttackNode(f, "the node that joins")
	_, err = verifier.PinCheckpoint(f.joining.dir, token, verifier.CheckpointHash(token))
	check(f.t, err)
	f.joining.open()
}

// run runs a loop until the test ends.
func (f *attackFixture) run(name string, loop func(context.Context) error) {
	ctx, cancel := context.WithCancel(f.t.Context())
	done := make(chan error, 1)
	go func() { done <- loop(ctx) }()
	f.t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			f.t.Errorf("%s: %v", name, err)
		}
	})
}

// allObjects returns all objects in the repository.
func (f *attackFixture) allObjects() []cluster.StoredObject {
	f.t.Helper()
	reader := bufio.NewReader(strings.NewReader(string(f.git("", "-C", f.bare, "cat-file", "--batch-all-objects", "--batch"))))
	types := map[string]signing.ObjectType{
		"commit": signing.CommitObject, "tree": signing.TreeObject, "blob": signing.BlobObject, "tag": signing.TagObject,
	}
	var objects []cluster.StoredObject
	for {
		header, err := reader.ReadString('\n')
		if err == io.EOF {
			return objects
		}
		check(f.t, err)
		words := strings.Fields(header)
		var size int
		if _, err := fmt.Sscan(words[2], &size); err != nil {
			f.t.Fatal(err)
		}
		data := make([]byte, size+1) // includes the trailing newline
		_, err = io.ReadFull(reader, data)
		check(f.t, err)
		id, err := signing.ParseHash(words[0])
		check(f.t, err)
		objects = append(objects, cluster.StoredObject{ID: id, Object: signing.Object{Type: types[words[1]], Data: data[:size]}})
	}
}

// claimAnyway writes what a dishonest leader would write to force in a step's head: all objects as
// evidence, every tag, and a claim with a made-up digest.
func (f *attackFixture) claimAnyway(last attackStep) {
	f.t.Helper()
	for _, chunk := range raftlog.ChunkObjects(f.allObjects()) {
		f.log.apply(&cluster.PutObjects{Objects: chunk})
	}
	var tags []signing.Hash
	for _, label := range last.Tags {
		if id := f.id(label); !slices.Contains(tags, id) && f.isTag(id) {
			tags = append(tags, id)
		}
	}
	slices.SortFunc(tags, func(a, b signing.Hash) int { return strings.Compare(a.String(), b.String()) })
	before, _ := f.leader.state.Read().LastClaim()
	f.log.apply(&cluster.AdvanceRevision{Claim: cluster.Claim{
		Number: before.Number + 1, From: f.leader.verifier.Record().Position.Commit, Commit: f.id(last.Push),
		Digest: [32]byte{1}, Tags: tags,
	}})
}

func (f *attackFixture) isTag(id signing.Hash) bool {
	f.t.Helper()
	return strings.TrimSpace(string(f.git("", "-C", f.bare, "cat-file", "-t", id.String()))) == "tag"
}

// follow applies the remaining log entries on a node, and waits until the node has verified them.
func (f *attackFixture) follow(n *attackNode) {
	f.t.Helper()
	for ; n.applied < len(f.log.entries); n.applied++ {
		if result := n.state.Apply(uint64(n.applied+1), f.log.entries[n.applied]); result.Err != nil {
			f.t.Fatalf("%s: entry %d: %v", n.name, n.applied+1, result.Err)
		}
	}
	n.waitVerified()
}

// attackNode is a node with its own state and verifier.
type attackNode struct {
	field    *attackFixture
	name     string
	dir      string
	objects  *cluster.MemoryObjects
	state    *cluster.State
	verifier *verifier.Verifier
	applied  int
}

func newAttackNode(f *attackFixture, name string) *attackNode {
	f.t.Helper()
	n := &attackNode{field: f, name: name, dir: filepath.Join(f.t.TempDir(), "trust"), objects: cluster.NewMemoryObjects()}
	state := cluster.NewState(n.objects, cluster.NewMemorySegments())
	n.state = state
	return n
}

// source returns an object store that holds the given objects.
func (f *attackFixture) source(objects []cluster.StoredObject) *cluster.MemoryObjects {
	f.t.Helper()
	source := cluster.NewMemoryObjects()
	check(f.t, source.Put(objects))
	return source
}

// pin pins the anchor as the first member does, and starts the verifier.
func (n *attackNode) pin(objects []cluster.StoredObject, anchor signing.Hash) {
	n.field.t.Helper()
	source := n.field.source(objects)
	_, err := verifier.PinAnchor(n.dir, attackCluster, source, anchor)
	check(n.field.t, err)
	check(n.field.t, n.objects.Put(anchorObjects(n.field.t, source, anchor)))
	n.open()
}

// anchorObjects returns the objects that init stores: the anchor and its trust files.
func anchorObjects(t *testing.T, source signing.Source, anchor signing.Hash) []cluster.StoredObject {
	t.Helper()
	recorder := signing.NewRecorder(source)
	position, _, err := signing.Anchor(recorder, anchor)
	check(t, err)
	_, err = cluster.ContentDigest(recorder, position)
	check(t, err)
	var objects []cluster.StoredObject
	for _, id := range recorder.IDs() {
		object, err := source.Object(id)
		check(t, err)
		objects = append(objects, cluster.StoredObject{ID: id, Object: object})
	}
	return objects
}

// open starts the node's verifier under the fixture's rules. A new trust store would use the newest
// rules, whatever the log format.
func (n *attackNode) open() {
	n.field.t.Helper()
	store, err := verifier.OpenStore(n.dir)
	check(n.field.t, err)
	record, err := store.Load()
	check(n.field.t, err)
	record.Rules = n.field.rules
	check(n.field.t, store.Save(record))
	v, err := verifier.Open(verifier.Config{
		Directory: n.dir, State: n.state, Objects: n.objects, Branch: "main",
		Now: n.field.clock.read, Uptime: func() time.Duration { return 0 }, Logger: slog.New(slog.DiscardHandler),
	})
	check(n.field.t, err)
	n.verifier = v
	n.field.run(n.name, v.Run)
}

// waitVerified waits until the node has accepted or refused every claim in its state.
func (n *attackNode) waitVerified() {
	n.field.t.Helper()
	ctx, cancel := context.WithTimeout(n.field.t.Context(), time.Minute)
	defer cancel()
	last, _ := n.state.Read().LastClaim()
	if err := reposync.WaitClaimVerified(ctx, n.verifier, last.Number); err != nil {
		n.field.t.Fatalf("%s did not verify claim %d: %v: %v", n.name, last.Number, err, n.verifier.Problem())
	}
	for { // the view lags the record, and a joining node's record starts at its checkpoint
		changed := n.verifier.Changed()
		if view := n.verifier.View(); view != nil && view.Claim >= last.Number {
			return
		}
		select {
		case <-ctx.Done():
			n.field.t.Fatalf("%s has no view: %v", n.name, n.verifier.Problem())
		case <-changed:
		}
	}
}

// attackLog is the cluster's log. It implements gitsync.Log for the leader's sync.
type attackLog struct {
	t       *testing.T
	clock   *attackClock
	leader  *attackNode
	entries [][]byte

	mu   sync.Mutex // guards the field below
	last *gitsync.Refusal
}

var _ gitsync.Log = (*attackLog)(nil)

// apply appends an entry and applies it on the leader.
func (l *attackLog) apply(command cluster.Command) {
	l.t.Helper()
	if err := l.propose(command); err != nil {
		l.t.Fatalf("apply %s: %v", command.Kind(), err)
	}
}

func (l *attackLog) propose(command cluster.Command) error {
	data, err := cluster.Encode(cluster.Entry{Time: l.clock.read(), Actor: cluster.Actor{Kind: cluster.ActorNode, Name: "n1"}, Command: command})
	if err != nil {
		return err
	}
	l.entries = append(l.entries, data)
	l.leader.applied = len(l.entries)
	return l.leader.state.Apply(uint64(len(l.entries)), data).Err
}

// Have implements gitsync.Log.
func (l *attackLog) Have(id signing.Hash) (bool, error) {
	return l.leader.state.Read().HasObject(id), nil
}

// Advance implements gitsync.Log.
func (l *attackLog) Advance(ctx context.Context, advance gitsync.Advance) error {
	evaluation, ok := advance.Evaluation.Token.(*verifier.Evaluation)
	if !ok {
		return errors.New("the evaluation is not the verifier's")
	}
	objects := make([]cluster.StoredObject, len(advance.Objects))
	for i, o := range advance.Objects {
		objects[i] = cluster.StoredObject{ID: o.ID, Object: o.Object}
	}
	for _, chunk := range raftlog.ChunkObjects(objects) {
		if err := l.propose(&cluster.PutObjects{Objects: chunk}); err != nil {
			return err
		}
	}
	before, _ := l.leader.state.Read().LastClaim()
	claim := cluster.Claim{
		Number: before.Number + 1, From: advance.Evaluation.From, Commit: advance.Evaluation.To,
		Digest: evaluation.Digest, Tags: evaluation.Tags(),
	}
	if err := l.propose(&cluster.AdvanceRevision{Claim: claim}); err != nil {
		return err
	}
	return reposync.WaitClaimVerified(ctx, l.leader.verifier, claim.Number)
}

// Refuse implements gitsync.Log.
func (l *attackLog) Refuse(_ context.Context, r gitsync.Refusal) error {
	l.mu.Lock()
	l.last = &r
	l.mu.Unlock()
	return l.propose(&cluster.RecordRefusal{Refusal: cluster.Refusal{
		Head: r.Head, Commit: r.Commit, Reason: r.Reason, Detail: r.Detail, Advice: r.Advice,
	}})
}

// refused returns the refusal of head since the last call to forget, or nil if head was accepted.
func (l *attackLog) refused(head signing.Hash) *gitsync.Refusal {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.last == nil || l.last.Head != head || l.leader.state.Read().Sync().State != cluster.SyncStalled {
		return nil
	}
	return l.last
}

func (l *attackLog) forget() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.last = nil
}

// RequestRun implements gitsync.Log.
func (l *attackLog) RequestRun(context.Context, gitsync.RunTag) (bool, error) { return true, nil }

// Transition implements gitsync.Log.
func (l *attackLog) Transition(_ context.Context, t gitsync.Transition) error {
	return l.propose(&cluster.SetSync{State: cluster.SyncState(t.State), Reason: t.Reason, Head: t.Head, WaitsFor: t.WaitsFor, Unsigned: t.Unsigned})
}
