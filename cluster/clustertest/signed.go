package clustertest

import (
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hiddeco/sshsig"
	"golang.org/x/crypto/ssh"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

// Key derives a key from a name, so that tests are deterministic.
func Key(name string) ed25519.PrivateKey {
	seed := sha256.Sum256([]byte(name))
	return ed25519.NewKeyFromSeed(seed[:])
}

// History creates git objects and signed commits in memory.
type History struct {
	t       testing.TB
	objects []cluster.StoredObject
	Made    map[signing.Hash]bool // Taken returns each of these objects only once
}

// NewHistory returns an empty History.
func NewHistory(t testing.TB) *History { return &History{t: t, Made: make(map[signing.Hash]bool)} }

// Add creates an object, and returns its id.
func (h *History) Add(kind signing.ObjectType, data []byte) signing.Hash {
	o := Object(kind, string(data))
	if !h.Made[o.ID] {
		h.Made[o.ID] = true
		h.objects = append(h.objects, o)
	}
	return o.ID
}

// Taken returns the objects created since the last call.
func (h *History) Taken() []cluster.StoredObject {
	out := h.objects
	h.objects = nil
	return out
}

// Tree creates a git tree from a map of paths to contents.
func (h *History) Tree(files map[string]string) signing.Hash {
	here, below := make(map[string]string), make(map[string]map[string]string)
	for path, content := range files {
		name, rest, nested := strings.Cut(path, "/")
		if !nested {
			here[name] = content
			continue
		}
		if below[name] == nil {
			below[name] = make(map[string]string)
		}
		below[name][rest] = content
	}
	entries := make(map[string]string) // keyed by the name that git uses for sorting
	for name, content := range here {
		id := h.Add(signing.BlobObject, []byte(content))
		entries[name] = "100644 " + name + "\x00" + string(id[:])
	}
	for name, content := range below {
		id := h.Tree(content)
		entries[name+"/"] = "40000 " + name + "\x00" + string(id[:])
	}
	var data strings.Builder
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		data.WriteString(entries[name])
	}
	return h.Add(signing.TreeObject, []byte(data.String()))
}

// Commit creates a commit. It is unsigned if key is nil, and a root commit if parent is zero.
func (h *History) Commit(parent signing.Hash, files map[string]string, message string, key ed25519.PrivateKey) signing.Hash {
	h.t.Helper()
	head := fmt.Sprintf("tree %s\n", h.Tree(files))
	if !parent.IsZero() {
		head += fmt.Sprintf("parent %s\n", parent)
	}
	head += "author A <a@example.com> 1767225600 +0000\ncommitter A <a@example.com> 1767225600 +0000\n"
	body := "\n" + message + "\n"
	if key == nil {
		return h.Add(signing.CommitObject, []byte(head+body))
	}
	signer, err := ssh.NewSignerFromKey(key)
	if err != nil {
		h.t.Fatal(err)
	}
	signature, err := sshsig.Sign(strings.NewReader(head+body), signer, sshsig.HashSHA512, "git")
	if err != nil {
		h.t.Fatal(err)
	}
	armor := "gpgsig -----BEGIN SSH SIGNATURE-----\n"
	for line := range slices.Chunk([]byte(base64.StdEncoding.EncodeToString(signature.Marshal())), 70) {
		armor += " " + string(line) + "\n"
	}
	armor += " -----END SSH SIGNATURE-----\n"
	return h.Add(signing.CommitObject, []byte(head+armor+body))
}

// SSHLine returns the public key for a name, in the format of trust.yaml.
func SSHLine(name string) (string, error) {
	key, err := ssh.NewPublicKey(Key(name).Public())
	if err != nil {
		return "", err
	}
	return strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key))), nil
}

// TrustFile returns a trust policy whose only signer is alice.
func TrustFile(t testing.TB) string {
	t.Helper()
	line, err := SSHLine("alice")
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf(`version: 1
root: {threshold: 1, signers: [alice]}
signers:
  alice: {keys: ["%s"]}
rules:
  - {paths: ["deployments/**"], approvals: 1}
`, line)
}

// Fleet returns the files of a fleet repository with one deployment.
func Fleet(t testing.TB, image string) map[string]string {
	t.Helper()
	return map[string]string{
		"trust.yaml":                    TrustFile(t),
		"deployments/shop/compose.yaml": "services:\n  api:\n    image: " + image + "\n",
	}
}

// SignedRig is a Rig with valid claims. It starts with an anchor and two commits signed by alice.
type SignedRig struct {
	*Rig
	History *History
	At      signing.Position // the position after the last claim
}

// NewSignedRig creates a cluster at the newest log format with the given command, whose anchor it sets.
func NewSignedRig(t testing.TB, init *cluster.InitCluster) *SignedRig {
	t.Helper()
	return NewSignedRigAt(t, init, cluster.FormatNewest)
}

// NewSignedRigAt is like NewSignedRig, but uses the given log format. It is for tests of stored data.
func NewSignedRigAt(t testing.TB, init *cluster.InitCluster, format uint32) *SignedRig {
	t.Helper()
	r := &SignedRig{Rig: NewRig(t), History: NewHistory(t)}
	init.Meta.Anchor = r.History.Commit(signing.Hash{}, Fleet(t, "shop:1"), "first", Key("alice"))
	r.Must(init)
	if format > r.State.Read().Format() {
		r.Must(&cluster.SetFormat{Format: format})
	}
	r.Must(&cluster.PutObjects{Objects: r.History.Taken()})
	at, _, err := signing.Anchor(r.Objects, init.Meta.Anchor)
	if err != nil {
		t.Fatal(err)
	}
	r.At = at
	r.Push("shop:2")
	r.Push("shop:3")
	return r
}

// AllowRetirement adds ten claims, so that there is evidence to retire.
func (r *SignedRig) AllowRetirement() *SignedRig {
	for i := range 10 {
		r.Push(fmt.Sprint("shop:", i+4))
	}
	return r
}

// Push claims a signed commit that changes the image.
func (r *SignedRig) Push(image string) {
	r.T.Helper()
	tip := r.History.Commit(r.At.Commit, Fleet(r.T, image), "use "+image, Key("alice"))
	r.Must(&cluster.PutObjects{Objects: r.History.Taken()})
	r.Claim(tip)
}

// Options returns the options under which the next claim is verified.
func (r *SignedRig) Options(tags ...signing.Hash) signing.Options {
	return cluster.VerifyOptions(cluster.RulesOf(r.State.Read().Format()), r.Now.Add(time.Second), "main", tags)
}

// Claim verifies a tip at the current time and claims it, as a leader would.
func (r *SignedRig) Claim(tip signing.Hash) {
	r.T.Helper()
	r.ClaimWith(tip, r.Options())
}

// ClaimWith is like Claim, but verifies the tip with the given options.
func (r *SignedRig) ClaimWith(tip signing.Hash, options signing.Options) {
	r.T.Helper()
	verdict, err := signing.Verify(r.Objects, r.At, tip, options)
	if err != nil {
		r.T.Fatal(err)
	}
	if verdict.Refusal != nil {
		r.T.Fatalf("commit %s is refused: %+v", tip, verdict.Refusal)
	}
	digest, err := cluster.ContentDigest(r.Objects, verdict.Position)
	if err != nil {
		r.T.Fatal(err)
	}
	last, _ := r.State.Read().LastClaim()
	claim := cluster.Claim{Number: last.Number + 1, From: r.At.Commit, Commit: tip, Digest: digest, Tags: options.Tags}
	r.Must(&cluster.AdvanceRevision{Claim: claim})
	r.At = verdict.Position
}

// InUse returns the objects of the accepted content.
func (r *SignedRig) InUse() map[signing.Hash]bool {
	r.T.Helper()
	recorder := signing.NewRecorder(r.Objects)
	if _, err := cluster.ContentDigest(recorder, r.At); err != nil {
		r.T.Fatal(err)
	}
	ids := map[signing.Hash]bool{}
	for _, id := range recorder.IDs() {
		ids[id] = true
	}
	return ids
}

// Retire keeps the given number of claims, and deletes the retired objects from the store.
func (r *SignedRig) Retire(claims int) {
	r.T.Helper()
	for _, command := range (cluster.Retention{Claims: claims, Bytes: 1 << 20}).Plan(r.State.Read(), r.InUse()) {
		if result := r.Must(command); !result.Retired {
			r.T.Fatalf("the result is %+v", result)
		}
	}
	leftovers, err := r.State.Read().Leftovers()
	if err = errors.Join(err, r.State.Read().DeleteRetired(leftovers)); err != nil || len(leftovers) > 0 {
		r.T.Fatalf("%d objects are left: %v", len(leftovers), err)
	}
}

// PushFiles creates and claims a signed commit that contains exactly the given files.
func (r *SignedRig) PushFiles(files map[string]string) {
	r.T.Helper()
	tip := r.History.Commit(r.At.Commit, files, "change", Key("alice"))
	r.Must(&cluster.PutObjects{Objects: r.History.Taken()})
	r.Claim(tip)
}

// Apps returns the files of a fleet repository with n deployments.
func Apps(t testing.TB, n int) map[string]string {
	t.Helper()
	files := map[string]string{"trust.yaml": TrustFile(t)}
	for i := range n {
		files[fmt.Sprintf("deployments/app-%d/compose.yaml", i)] = "services:\n  web:\n    image: web:1\n"
	}
	return files
}
