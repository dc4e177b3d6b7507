package verifier

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// actionTag creates a tag that is dated at b.now, and returns its raw content.
func (b *bench) actionTag(key *rig.Key, name, message string, of signing.Hash) []byte {
	b.t.Helper()
	text := rig.Must[string](b.t)(b.repo.Tag(b.t.Context(), name, of.String(), rig.CommitOptions{Message: message, Key: key, Date: b.now}))
	all := allObjects(b.t.Context(), b.t, b.repo.Dir)
	for _, o := range all {
		if o.ID.String() == text {
			return o.Data
		}
	}
	b.t.Fatalf("no tag %s", text)
	return nil
}

// recordOf returns the record that a leader would write for a tag, without verifying the tag.
func (b *bench) recordOf(signer string, content []byte, revision signing.Hash, approves cluster.RunID) cluster.TagRequest {
	tag := rig.Must[*signing.RequestTag](b.t)(signing.DecodeRequestTag(content))
	return cluster.TagRequest{
		ID: tag.ID, Tag: tag.Name, Deployment: tag.Deployment, Signer: signer, SignedAt: tag.Time, Content: content,
		ActionDetails: cluster.ActionDetails{Service: tag.Service, Revision: revision, Command: tag.Command.Line, Timeout: tag.Command.Timeout, Need: 1, Approves: approves},
	}
}

// requireTwoApprovals accepts version 2 of the policy, in which deployments need the approvals of
// alice and bob. It returns bob's key and the policy's commit.
func (b *bench) requireTwoApprovals() (*rig.Key, signing.Hash) {
	b.t.Helper()
	bob := b.mallory
	head := b.commit(b.alice, map[string]string{"keys/bob.pub": bob.Public, "trust.yaml": `version: 2
root: {threshold: 1, signers: [alice]}
signers:
  alice: {keys: [keys/alice.pub]}
  bob: {keys: [keys/bob.pub]}
rules:
  - {paths: ["deployments/**"], approvals: 2}
`})
	b.claim(head, nil)
	return bob, head
}

// TestVerifyCommand checks what a lying leader can make of the tags for a command that needs two
// signers.
func TestVerifyCommand(t *testing.T) {
	b := newBench(t)
	old := b.deploy(b.alice, "shop", "nginx:1")
	b.claim(old, nil)
	current := b.deploy(b.alice, "shop", "nginx:2")
	b.claim(current, nil)
	bob, head := b.requireTwoApprovals()
	const name = "exec/shop/web/1"
	request := b.recordOf("alice", b.actionTag(b.alice, name, "seed 'a b'", head), current, cluster.RunID{})
	approval := func(signer string, key *rig.Key, tag, message string, of signing.Hash) cluster.TagRequest {
		return b.recordOf(signer, b.actionTag(key, tag, message, of), current, request.ID)
	}
	good := approval("bob", bob, name+"+2", "seed 'a b'", current)
	command, tags, err := b.VerifyCommand(&request, []cluster.TagRequest{good})
	if err != nil || !slices.Equal(command.Args, []string{"seed", "a b"}) || !slices.Equal(tags, []cluster.RunID{request.ID, good.ID}) {
		t.Fatalf("got %+v with %d tags: %v", command, len(tags), err)
	}

	b.now = b.now.Add(-time.Hour)
	earlier := approval("bob", bob, name+"+earlier", "seed 'a b'", head)
	b.now = b.now.Add(time.Hour)
	for what, tt := range map[string]struct {
		approval cluster.TagRequest
		want     string
	}{
		"the same signer":         {approval("alice", b.alice, name+"+3", "seed 'a b'", head), "1 of 2 signers"},
		"a false signer":          {approval("bob", b.alice, name+"+4", "seed 'a b'", head), "does not match its tag"},
		"no signature":            {approval("bob", nil, name+"+5", "seed 'a b'", head), "no signature"},
		"another command":         {approval("bob", bob, name+"+6", "seed", head), "the command or its time limit differs"},
		"another time limit":      {approval("bob", bob, name+"+7", "seed 'a b'\n\nTimeout: 1m", head), "the command or its time limit differs"},
		"other content":           {approval("bob", bob, name+"+8", "seed 'a b'", old), "is for other files"},
		"another request's":       {approval("bob", bob, "exec/shop/web/2+2", "seed 'a b'", head), "is not an approval of"},
		"another service's":       {approval("bob", bob, "exec/shop/db/1+2", "seed 'a b'", head), "is not an approval of"},
		"an earlier request's":    {earlier, "is not an approval of"},
		"a restart tag":           {approval("bob", bob, "restart/shop/web/1+2", "seed 'a b'", head), "does not match its tag"},
		"the request, duplicated": {request, "1 of 2 signers"},
	} {
		if _, _, err := b.VerifyCommand(&request, []cluster.TagRequest{tt.approval}); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s as the approval: error %v, want %q", what, err, tt.want)
		}
	}
	for what, lie := range map[string]func(*cluster.TagRequest){
		"the command":    func(q *cluster.TagRequest) { q.Command = "drop" },
		"the time limit": func(q *cluster.TagRequest) { q.Timeout *= 2 },
		"the service":    func(q *cluster.TagRequest) { q.Service = "db" },
		"the deployment": func(q *cluster.TagRequest) { q.Deployment = "blog" },
		"the revision":   func(q *cluster.TagRequest) { q.Revision = old },
		"the ID":         func(q *cluster.TagRequest) { q.ID[0]++ },
		"the job":        func(q *cluster.TagRequest) { q.Job = "web" },
	} {
		q, a := request, good
		lie(&q)
		lie(&a)
		if _, _, err := b.VerifyCommand(&q, []cluster.TagRequest{a}); err == nil {
			t.Errorf("the leader can change %s", what)
		}
	}
	b.now = b.now.Add(cluster.RunRequestAge + time.Hour)
	if _, _, err := b.VerifyCommand(&request, []cluster.TagRequest{good}); err == nil {
		t.Error("the command is still valid after a day")
	}
}

func TestVerifyActionNames(t *testing.T) {
	b := newBench(t)
	accepted := b.deploy(b.alice, "shop", "nginx:1")
	b.claim(accepted, nil)
	newer := b.commit(b.alice, map[string]string{"README.md": "not accepted yet"})
	b.load()
	for name, tt := range map[string]struct {
		of   signing.Hash
		want string
	}{
		"restart/blog/web/1":      {accepted, "deployment blog has no accepted revision"},
		"restart/cluster/web/1":   {accepted, "deployment cluster has no accepted revision"},
		"restart/shop@prod/web/1": {accepted, "is not a deployment of this cluster"},
		"exec/shop/web/1":         {newer, "tag an accepted commit"},
	} {
		tag := rig.Must[*signing.RequestTag](t)(signing.DecodeRequestTag(b.actionTag(b.alice, name, "true", tt.of)))
		if _, err := b.signerOf(tag); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: error %v, want %q", name, err, tt.want)
		}
	}
	if b.IsForeign("shop") || !b.IsForeign("shop@prod") {
		t.Error("a cluster without environments must ignore exactly the tags that name one")
	}
}

// TestVerifyActionInEnvironments checks that a tag is verified under the rules of the environment
// that it names, and for that environment's content.
func TestVerifyActionInEnvironments(t *testing.T) {
	b, gained := environmentBench(t)
	b.claimWithTrees(gained)
	head := b.commit(b.mallory, map[string]string{"deployments/shop/env/staging/.env": "TAG=newer\n"})
	b.claimWithTrees(head)
	for name, tt := range map[string]struct {
		key      *rig.Key
		want     string // the deployment, or part of the error
		revision signing.Hash
	}{
		"exec/shop@prod/web/1":     {b.alice, "shop", gained},
		"exec/shop@staging/web/1":  {b.mallory, "shop--staging", head},
		"exec/shop@prod/web/2":     {b.mallory, "mallory may not sign exec tags", signing.Hash{}},
		"exec/shop/web/1":          {b.alice, "name one in the tag, such as shop@prod", signing.Hash{}},
		"exec/shop--staging/web/1": {b.mallory, "name one in the tag, such as shop@staging", signing.Hash{}},
	} {
		tag := rig.Must[*signing.RequestTag](t)(signing.DecodeRequestTag(b.actionTag(tt.key, name, "true", head)))
		got, tagged, err := b.VerifyTag(tag)
		if tt.revision.IsZero() {
			if err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("%s: error %v, want %q", name, err, tt.want)
			}
		} else if err != nil || got.Deployment != tt.want || !slices.Equal(tagged, []signing.Hash{tt.revision}) {
			t.Errorf("%s: deployment %q with revisions %v: %v", name, got.Deployment, tagged, err)
		}
	}
	if b.IsForeign("shop@staging") || !b.IsForeign("shop@test") {
		t.Error("the cluster must ignore exactly the tags for other environments")
	}
}
