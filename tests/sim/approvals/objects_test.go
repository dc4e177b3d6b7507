package approvals

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha1" //nolint:gosec // git's object ids
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"golang.org/x/crypto/ssh"

	"github.com/jaco-sh/jaco/signing"
)

// objects is a git object database in memory.
type objects map[signing.Hash]signing.Object

// Object implements signing.Source.
func (o objects) Object(id signing.Hash) (signing.Object, error) {
	object, found := o[id]
	if !found {
		return object, fmt.Errorf("%s: %w", id, signing.ErrNotFound)
	}
	return object, nil
}

func (o objects) put(kind signing.ObjectType, data string) signing.Hash {
	id := signing.Hash(sha1.Sum(fmt.Appendf(nil, "%s %d\x00%s", kind, len(data), data))) //nolint:gosec // git's object ids
	o[id] = signing.Object{Type: kind, Data: []byte(data)}
	return id
}

// putTree stores files, given as texts by path, and returns the id of the root tree.
func (o objects) putTree(files map[string]string) signing.Hash {
	entries := map[string]string{} // by git's sort key
	folders := map[string]map[string]string{}
	for path, text := range files {
		name, rest, nested := strings.Cut(path, "/")
		if !nested {
			id := o.put(signing.BlobObject, text)
			entries[name] = "100644 " + name + "\x00" + string(id[:])
			continue
		}
		if folders[name] == nil {
			folders[name] = map[string]string{}
		}
		folders[name][rest] = text
	}
	for name, inside := range folders {
		id := o.putTree(inside)
		entries[name+"/"] = "40000 " + name + "\x00" + string(id[:])
	}
	var tree strings.Builder
	for _, key := range slices.Sorted(maps.Keys(entries)) {
		tree.WriteString(entries[key])
	}
	return o.put(signing.TreeObject, tree.String())
}

// readFiles adds the texts of a blob, or of all files below a tree, to files.
func (o objects) readFiles(id signing.Hash, path string, files map[string]string) {
	object := o[id]
	if object.Type != signing.TreeObject {
		files[path] = string(object.Data)
		return
	}
	for data := object.Data; len(data) > 0; {
		header, rest, _ := bytes.Cut(data, []byte{0})
		_, name, _ := strings.Cut(string(header), " ")
		o.readFiles(signing.Hash(rest), path+"/"+name, files)
		data = rest[len(id):]
	}
}

// putCommit stores a commit. It is unsigned if signer is "".
func (o objects) putCommit(tree signing.Hash, parents []signing.Hash, signer, message string, date int64) signing.Hash {
	headers := fmt.Sprintf("tree %s\n", tree)
	for _, parent := range parents {
		headers += fmt.Sprintf("parent %s\n", parent)
	}
	headers += fmt.Sprintf("author A <a@example.com> %d +0000\ncommitter A <a@example.com> %[1]d +0000\n", date)
	body := "\n" + message + "\n"
	if signer != unsigned {
		headers += "gpgsig " + strings.Join(sign(signer, headers+body), "\n ") + "\n"
	}
	return o.put(signing.CommitObject, headers+body)
}

// putTag stores a signed tag.
func (o objects) putTag(target signing.Hash, name, signer, message string, date int64) signing.Hash {
	payload := fmt.Sprintf("object %s\ntype commit\ntag %s\ntagger A <a@example.com> %d +0000\n\n%s\n", target, name, date, message)
	return o.put(signing.TagObject, payload+strings.Join(sign(signer, payload), "\n")+"\n")
}

type key struct {
	private ed25519.PrivateKey
	public  []byte // in the SSH wire format
}

// keys returns a fixed key for each name.
var keys = sync.OnceValue(func() map[string]key {
	all := map[string]key{}
	for _, name := range append([]string{bot, forge, stranger}, people...) {
		seed := sha256.Sum256([]byte(name))
		private := ed25519.NewKeyFromSeed(seed[:])
		all[name] = key{private, ssh.Marshal(struct{ Type, Key string }{ssh.KeyAlgoED25519, string(private[ed25519.SeedSize:])})}
	}
	return all
})

// sign returns the lines of an armored SSH signature.
func sign(signer, payload string) []string {
	k, digest := keys()[signer], sha512.Sum512([]byte(payload))
	signed := "SSHSIG" + string(ssh.Marshal(struct{ Namespace, Reserved, Hash, Digest string }{"git", "", "sha512", string(digest[:])}))
	signature := ssh.Marshal(ssh.Signature{Format: ssh.KeyAlgoED25519, Blob: ed25519.Sign(k.private, []byte(signed))})
	blob := "SSHSIG" + string(ssh.Marshal(struct {
		Version                   uint32
		Key                       []byte
		Namespace, Reserved, Hash string
		Signature                 []byte
	}{1, k.public, "git", "", "sha512", signature}))
	lines := []string{"-----BEGIN SSH SIGNATURE-----"}
	for chunk := range slices.Chunk([]byte(base64.StdEncoding.EncodeToString([]byte(blob))), 70) {
		lines = append(lines, string(chunk))
	}
	return append(lines, "-----END SSH SIGNATURE-----")
}
