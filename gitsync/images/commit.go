package images

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hiddeco/sshsig"
	"golang.org/x/crypto/ssh"

	"github.com/jaco-sh/jaco/signing"
)

// Author is the author and signer of the bot's commits. Only the key matters for approval.
type Author struct {
	// Name and Email are for display only.
	Name, Email string
	key         ssh.Signer
}

// SetKey sets the signing key, which must be a private SSH key without a passphrase.
func (a *Author) SetKey(private []byte) error {
	key, err := ssh.ParsePrivateKey(private)
	if _, locked := errors.AsType[*ssh.PassphraseMissingError](err); locked {
		return errors.New("the key has a passphrase, which is not supported; create a separate key for the bot: ssh-keygen -t ed25519 -N '' -f bot")
	}
	if err != nil {
		return fmt.Errorf("read the private SSH key: %w", err)
	}
	a.key = key
	return nil
}

// identity returns the author's line of a commit or a tag, without its keyword.
func (a *Author) identity(now time.Time) string {
	return fmt.Sprintf("%s <%s> %d +0000", a.Name, a.Email, now.Unix())
}

// sign returns the lines of the armored signature of a git object.
func (a *Author) sign(payload string) ([]string, error) {
	signature, err := sshsig.Sign(strings.NewReader(payload), a.key, sshsig.HashSHA512, "git")
	if err != nil {
		return nil, fmt.Errorf("sign: %w", err)
	}
	return armor(signature), nil
}

// signTag returns a signed tag for a commit. The message must end with a newline.
func (a *Author) signTag(name string, commit signing.Hash, message string, now time.Time) (signing.Object, error) {
	payload := fmt.Sprintf("object %s\ntype commit\ntag %s\ntagger %s\n\n%s", commit, name, a.identity(now), message)
	signature, err := a.sign(payload)
	return signing.Object{Type: signing.TagObject, Data: []byte(payload + strings.Join(signature, "\n") + "\n")}, err
}

// commitBuilder creates commits in memory on top of a branch head. It is a signing.Source for both
// the new and the existing objects.
type commitBuilder struct {
	signing.Source
	head    signing.Hash
	byID    map[signing.Hash]signing.Object
	objects []signing.Object
}

func newCommitBuilder(src signing.Source, head signing.Hash) *commitBuilder {
	return &commitBuilder{Source: src, head: head, byID: map[signing.Hash]signing.Object{}}
}

// Object implements signing.Source.
func (c *commitBuilder) Object(id signing.Hash) (signing.Object, error) {
	if o, found := c.byID[id]; found {
		return o, nil
	}
	return c.Source.Object(id)
}

func (c *commitBuilder) add(kind signing.ObjectType, data []byte) (signing.Hash, error) {
	o := signing.Object{Type: kind, Data: data}
	id, err := signing.HashObject(o)
	if err != nil {
		return signing.Hash{}, err
	}
	if _, twice := c.byID[id]; !twice {
		c.byID[id] = o
		c.objects = append(c.objects, o)
	}
	return id, nil
}

// commit adds a signed commit that writes files, given as contents by path.
func (c *commitBuilder) commit(a *Author, files map[string]string, message string, now time.Time) (*signing.Commit, error) {
	parent, err := signing.ReadCommit(c, c.head)
	if err != nil {
		return nil, err
	}
	tree := parent.Tree
	for _, path := range slices.Sorted(maps.Keys(files)) {
		blob, err := c.add(signing.BlobObject, []byte(files[path]))
		if err == nil {
			tree, err = c.writeFile(tree, strings.Split(path, "/"), blob)
		}
		if err != nil {
			return nil, fmt.Errorf("write %s: %w", path, err)
		}
	}
	headers := fmt.Sprintf("tree %s\nparent %s\nauthor %s\ncommitter %[3]s\n", tree, c.head, a.identity(now))
	signature, err := a.sign(headers + "\n" + message)
	if err != nil {
		return nil, err
	}
	headers += "gpgsig " + strings.Join(signature, "\n ") + "\n"
	if c.head, err = c.add(signing.CommitObject, []byte(headers+"\n"+message)); err != nil {
		return nil, err
	}
	return signing.ReadCommit(c, c.head)
}

// armor returns the lines of an armored signature, wrapped at 70 columns like ssh-keygen's output.
// Nodes reject the longer lines that the sshsig package writes.
func armor(signature *sshsig.Signature) []string {
	const width = 70
	lines := []string{"-----BEGIN SSH SIGNATURE-----"}
	for line := range slices.Chunk([]byte(base64.StdEncoding.EncodeToString(signature.Marshal())), width) {
		lines = append(lines, string(line))
	}
	return append(lines, "-----END SSH SIGNATURE-----")
}

// writeFile sets a file in a tree, and returns the id of the new tree.
func (c *commitBuilder) writeFile(tree signing.Hash, path []string, blob signing.Hash) (signing.Hash, error) {
	entries, err := signing.ReadTree(c, tree)
	if err != nil {
		return signing.Hash{}, err
	}
	i := slices.IndexFunc(entries, func(e signing.TreeEntry) bool { return e.Name == path[0] })
	if i < 0 {
		i = len(entries)
		entries = append(entries, signing.TreeEntry{Mode: signing.ModeFile, Name: path[0]})
	}
	if len(path) == 1 {
		entries[i].ID = blob
	} else if entries[i].ID, err = c.writeFile(entries[i].ID, path[1:], blob); err != nil {
		return signing.Hash{}, err
	}
	slices.SortFunc(entries, func(a, b signing.TreeEntry) int { return strings.Compare(sortName(a), sortName(b)) })
	var data bytes.Buffer
	for _, e := range entries {
		fmt.Fprintf(&data, "%o %s\x00", e.Mode, e.Name)
		data.Write(e.ID[:])
	}
	return c.add(signing.TreeObject, data.Bytes())
}

// sortName returns git's sort key for a tree entry.
func sortName(e signing.TreeEntry) string {
	if e.Mode == signing.ModeTree {
		return e.Name + "/"
	}
	return e.Name
}
