package age

import (
	"bytes"
	"compress/zlib"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hiddeco/sshsig"
	"golang.org/x/crypto/ssh"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

const (
	deployments = 10
	// Every largeEvery commits, a file of largeSize bytes is replaced.
	largeEvery = 20
	largeSize  = 200_000
	logEvery   = 1000
)

// history adds signed commits to a cluster's embedded repository. It writes the objects itself,
// because running git and ssh-keygen would take most of the benchmark's time.
type history struct {
	b       *testing.B
	cluster *stage.Cluster
	dir     string
	key     ssh.Signer
	random  *rand.ChaCha8
	zip     *zlib.Writer
	files   map[string]signing.Hash
	head    string
	commits int
}

func newHistory(b *testing.B, c *stage.Cluster) *history {
	b.Helper()
	h := &history{
		b: b, cluster: c, dir: filepath.Join(c.Member(0).DataDir, "repo.git"), files: map[string]signing.Hash{},
		key:    rig.Must[ssh.Signer](b)(ssh.ParsePrivateKey(rig.Must[[]byte](b)(os.ReadFile(c.Alice.Private)))),
		random: rand.NewChaCha8([32]byte{}), zip: rig.Must[*zlib.Writer](b)(zlib.NewWriterLevel(nil, zlib.BestSpeed)),
	}
	h.head = h.git("rev-parse", "main")
	for line := range strings.Lines(h.git("ls-tree", "-r", "main")) {
		fields := strings.Fields(line) // mode, type, id, path
		h.files[fields[3]] = rig.Must[signing.Hash](b)(signing.ParseHash(fields[2]))
	}
	return h
}

func (h *history) git(args ...string) string {
	h.b.Helper()
	return rig.Must[string](h.b)(h.cluster.Repo.Git(h.b.Context(), append([]string{"--git-dir", h.dir}, args...)...))
}

// add makes the cluster accept count commits, each with its own claim. Every commit changes a
// variable of one deployment that has no replicas. At the end, add packs the repository, as git does
// from time to time when it receives pushes.
func (h *history) add(count int) {
	h.b.Helper()
	client := rig.Must[*rpc.Client](h.b)(rpc.DialSocket(h.cluster.Member(0).Socket))
	defer client.Close()
	for range count {
		h.change(fmt.Sprint("app-", h.commits%deployments))
		if h.commits%largeEvery == 0 {
			random := make([]byte, largeSize/2)
			rig.Must[int](h.b)(h.random.Read(random))
			h.files[stage.Path("large")] = h.put(signing.BlobObject, []byte("services:\n  web: {image: web, deploy: {replicas: 0}}\n"))
			h.files["deployments/large/data.txt"] = h.put(signing.BlobObject, hex.AppendEncode(nil, random))
		}
		h.commit()
		if h.commits%logEvery == 0 {
			h.b.Logf("%d commits: %v", h.commits, usageOf(h.b, h.cluster.Member(0)))
		}
		h.refresh(client)
	}
	h.git("repack", "--quiet", "-d", "--window=0")
}

// commit commits h.files to the branch.
func (h *history) commit() {
	h.b.Helper()
	h.head = h.writeCommit("change").String()
	h.commits++
	h.setRef("refs/heads/main", h.head)
}

// writeCommit writes a commit of h.files whose parent is the head.
func (h *history) writeCommit(message string) signing.Hash {
	who := fmt.Sprintf("alice <alice@example.test> %d +0000", time.Now().Unix())
	headers, body := fmt.Sprintf("tree %s\nparent %s\nauthor %s\ncommitter %s\n", h.tree(h.files), h.head, who, who), "\n"+message+"\n"
	signature := strings.ReplaceAll(h.sign(h.key, headers+body), "\n", "\n ")
	return h.put(signing.CommitObject, []byte(headers+"gpgsig "+signature+"\n"+body))
}

// sign returns an armored signature, without a final line break.
func (h *history) sign(key ssh.Signer, text string) string {
	signature := rig.Must[*sshsig.Signature](h.b)(sshsig.Sign(strings.NewReader(text), key, sshsig.HashSHA512, "git"))
	armored := "-----BEGIN SSH SIGNATURE-----\n"
	const lineLength = 70 // as ssh-keygen writes it
	for line := range slices.Chunk(base64.StdEncoding.AppendEncode(nil, signature.Marshal()), lineLength) {
		armored += string(line) + "\n"
	}
	return armored + "-----END SSH SIGNATURE-----"
}

func (h *history) setRef(ref, id string) {
	next, path := filepath.Join(h.dir, "next-ref"), filepath.Join(h.dir, ref)
	h.cluster.Check(os.MkdirAll(filepath.Dir(path), 0o755))
	h.cluster.Check(os.WriteFile(next, []byte(id+"\n"), 0o644))
	h.cluster.Check(os.Rename(next, path))
}

// refresh returns after the sync has proposed the claim for the head.
func (h *history) refresh(client *rpc.Client) {
	h.b.Helper()
	if head, _, err := client.Refresh(h.b.Context(), ""); err != nil || head != h.head {
		h.b.Fatalf("commit %d: the node has %s, want %s: %v", h.commits, head, h.head, err)
	}
}

// change sets a variable of a deployment that has no replicas.
func (h *history) change(deployment string) {
	h.files[stage.Path(deployment)] = h.put(signing.BlobObject,
		fmt.Appendf(nil, "services:\n  web:\n    image: web:1\n    environment: {VERSION: v%d}\n    deploy: {replicas: 0}\n", h.commits))
}

// tree writes the trees for files, which maps paths to blobs, and returns the root.
func (h *history) tree(files map[string]signing.Hash) signing.Hash {
	entries, folders := map[string]signing.Hash{}, map[string]map[string]signing.Hash{}
	for path, id := range files {
		name, rest, nested := strings.Cut(path, "/")
		switch {
		case !nested:
			entries[name] = id
		case folders[name] == nil:
			folders[name] = map[string]signing.Hash{rest: id}
		default:
			folders[name][rest] = id
		}
	}
	for name, inside := range folders {
		entries[name+"/"] = h.tree(inside) // git sorts a folder as if its name ended in a slash
	}
	var data []byte
	for _, key := range slices.Sorted(maps.Keys(entries)) {
		name, folder := strings.CutSuffix(key, "/")
		mode, id := "100644", entries[key]
		if folder {
			mode = "40000"
		}
		data = fmt.Appendf(data, "%s %s\x00%s", mode, name, id[:])
	}
	return h.put(signing.TreeObject, data)
}

// put writes a loose object, unless it exists.
func (h *history) put(kind signing.ObjectType, data []byte) signing.Hash {
	id := rig.Must[signing.Hash](h.b)(signing.HashObject(signing.Object{Type: kind, Data: data}))
	path := filepath.Join(h.dir, "objects", id.String()[:2], id.String()[2:])
	if _, err := os.Stat(path); err == nil {
		return id
	}
	var packed bytes.Buffer
	h.zip.Reset(&packed)
	rig.Must[int](h.b)(fmt.Fprintf(h.zip, "%s %d\x00%s", kind, len(data), data))
	h.cluster.Check(h.zip.Close())
	h.cluster.Check(os.MkdirAll(filepath.Dir(path), 0o755))
	h.cluster.Check(os.WriteFile(path, packed.Bytes(), 0o444))
	return id
}
