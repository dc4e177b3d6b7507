package sim

import (
	"bytes"
	"compress/zlib"
	"crypto/ed25519"
	"encoding/base64"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hiddeco/sshsig"
	"golang.org/x/crypto/ssh"

	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// repository writes signed commits into a bare git repository. The operator decides each commit
// from the cluster's status, so they cannot be prepared, and running git would cost more than the
// simulation.
type repository struct {
	t     *testing.T
	dir   string
	key   ssh.Signer
	head  string
	files map[string]string // of the head

	// The settings in trust.yaml and cluster.yaml.
	trustEdits        int
	environments      string // the lines that declare environments
	rotations         int
	allow             string   // the entries of "allow"
	stateSchedule     string   // "" for no backups of the cluster's state
	previousPasswords []string // encrypted and quoted
}

// rootKey is the key of the only signer.
func rootKey(t *testing.T) ssh.Signer {
	return rig.Must[ssh.Signer](t)(ssh.NewSignerFromKey(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))))
}

// newAnchorFleet returns a fleet that has only its anchor commit.
func newAnchorFleet(t *testing.T) *fleet {
	r := &repository{t: t, dir: filepath.Join(t.TempDir(), "fleet.git"), key: rootKey(t)}
	r.write("HEAD", []byte("ref: refs/heads/main\n"))
	r.write("config", []byte("[core]\n\tbare = true\n"))
	r.write("objects/pack/.keep", nil)
	r.commit(r.baseFiles(), "Anchor", simStart)
	return &fleet{bare: r.dir, steps: []step{{commit: r.head}}}
}

// baseFiles returns the files outside of deployments/.
func (r *repository) baseFiles() map[string]string {
	policy := strings.Replace(trust, "version: 1", fmt.Sprintf("version: %d", 1+r.trustEdits), 1) + r.environments
	if r.rotations > 0 {
		policy += fmt.Sprintf("cluster_keys: {secret: %d}\n", 1+r.rotations)
	}
	if r.allow != "" {
		policy += "allow:\n" + r.allow
	}
	settings := "rebalance: false\nbackup:\n  targets: {main: {path: /backups"
	if len(r.previousPasswords) > 0 {
		settings += ", previous_passwords: [" + strings.Join(r.previousPasswords, ", ") + "]"
	}
	settings += "}}\n"
	if r.stateSchedule != "" {
		settings += fmt.Sprintf("  cluster: {schedule: %q}\n", r.stateSchedule)
	}
	return map[string]string{"trust.yaml": policy, "keys/alice.pub": string(ssh.MarshalAuthorizedKey(r.key.PublicKey())), "cluster.yaml": settings}
}

// commit adds a signed commit with exactly these files to the branch.
func (r *repository) commit(files map[string]string, message string, at time.Time) {
	r.files = files
	headers := fmt.Sprintf("tree %s\n", r.tree(files))
	if r.head != "" {
		headers += "parent " + r.head + "\n"
	}
	headers += fmt.Sprintf("author Alice <alice@example.com> %[1]d +0000\ncommitter Alice <alice@example.com> %[1]d +0000\n", at.Unix())
	body := "\n" + message + "\n"
	headers += "gpgsig " + strings.ReplaceAll(r.sign(headers+body), "\n", "\n ") + "\n"
	r.head = r.object(signing.CommitObject, []byte(headers+body)).String()
	r.write("refs/heads/main", []byte(r.head+"\n"))
}

// tag adds a signed tag.
func (r *repository) tag(name, commit, message string, at time.Time) {
	text := fmt.Sprintf("object %s\ntype commit\ntag %s\ntagger Alice <alice@example.com> %d +0000\n\n%s\n", commit, name, at.Unix(), message)
	r.write("refs/tags/"+name, []byte(r.object(signing.TagObject, []byte(text+r.sign(text)+"\n")).String()+"\n"))
}

// sign returns an armored signature without the final line break.
func (r *repository) sign(text string) string {
	signature := rig.Must[*sshsig.Signature](r.t)(sshsig.Sign(strings.NewReader(text), r.key, sshsig.HashSHA512, "git"))
	armored := "-----BEGIN SSH SIGNATURE-----\n"
	const width = 70 // of the lines that ssh-keygen writes
	for line := range slices.Chunk([]byte(base64.StdEncoding.EncodeToString(signature.Marshal())), width) {
		armored += string(line) + "\n"
	}
	return armored + "-----END SSH SIGNATURE-----"
}

func (r *repository) tree(files map[string]string) signing.Hash {
	entries := map[string]map[string]string{} // git sorts a folder as if its name ended with a slash
	for path, text := range files {
		if folder, rest, nested := strings.Cut(path, "/"); !nested {
			entries[path] = nil
		} else if entries[folder+"/"] == nil {
			entries[folder+"/"] = map[string]string{rest: text}
		} else {
			entries[folder+"/"][rest] = text
		}
	}
	var data []byte
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		if folder, is := strings.CutSuffix(name, "/"); is {
			id := r.tree(entries[name])
			data = fmt.Appendf(data, "40000 %s\x00%s", folder, id[:])
		} else {
			id := r.object(signing.BlobObject, []byte(files[name]))
			data = fmt.Appendf(data, "100644 %s\x00%s", name, id[:])
		}
	}
	return r.object(signing.TreeObject, data)
}

// object stores a loose object unless it exists.
func (r *repository) object(kind signing.ObjectType, data []byte) signing.Hash {
	id := rig.Must[signing.Hash](r.t)(signing.HashObject(signing.Object{Type: kind, Data: data}))
	path := "objects/" + id.String()[:2] + "/" + id.String()[2:]
	if _, err := os.Stat(filepath.Join(r.dir, path)); err == nil {
		return id
	}
	var packed bytes.Buffer
	z := zlib.NewWriter(&packed)
	fmt.Fprintf(z, "%s %d\x00%s", kind, len(data), data)
	z.Close()
	r.write(path, packed.Bytes())
	return id
}

// write replaces a file atomically, because a node may be fetching.
func (r *repository) write(name string, data []byte) {
	path, temporary := filepath.Join(r.dir, name), filepath.Join(r.dir, "incoming")
	err := os.MkdirAll(filepath.Dir(path), 0o755)
	if err == nil {
		err = os.WriteFile(temporary, data, 0o644)
	}
	if err == nil {
		err = os.Rename(temporary, path)
	}
	if err != nil {
		r.t.Fatal(err)
	}
}
