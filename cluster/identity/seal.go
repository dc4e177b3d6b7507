package identity

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"filippo.io/age"

	"github.com/jaco-sh/jaco/cluster"
)

// maxSealedSize limits the size of a secret, because sealed items are stored in the raft log.
const maxSealedSize = 256 << 10

// sealPrefix starts the plaintext of a sealed item, and is followed by the item's name and a
// newline. Stored items depend on it, so it must never change.
const sealPrefix = "jaco sealed item 1 "

// Errors of Seal and Open.
var (
	// ErrNotRecipient is returned if an item is not encrypted to this node.
	ErrNotRecipient = errors.New("not encrypted to this node")
	// ErrBadSeal is returned for an item that is damaged or was swapped for another item, and for
	// invalid arguments to Seal.
	ErrBadSeal = errors.New("bad sealed item")
)

// Seal encrypts a secret of at most 256 KiB to a set of nodes. The map recipients holds each node's
// age public key, by node name. The item's name is encrypted along with the secret, so that one
// item cannot be passed off as another.
func Seal(name string, plaintext []byte, recipients map[string]string) (cluster.SealedItem, error) {
	if name == "" || strings.ContainsAny(name, "\n\x00") {
		return cluster.SealedItem{}, fmt.Errorf("seal item %q: %w: bad name", name, ErrBadSeal)
	}
	if len(plaintext) > maxSealedSize {
		return cluster.SealedItem{}, fmt.Errorf("seal item %s: %w: larger than %d bytes", name, ErrBadSeal, maxSealedSize)
	}
	if len(recipients) == 0 {
		return cluster.SealedItem{}, fmt.Errorf("seal item %s: %w: no recipient", name, ErrBadSeal)
	}
	item := cluster.SealedItem{Name: name, Recipients: slices.Sorted(maps.Keys(recipients))}
	var to []age.Recipient
	for _, node := range item.Recipients {
		r, err := age.ParseX25519Recipient(recipients[node])
		if err != nil {
			return cluster.SealedItem{}, fmt.Errorf("seal item %s to node %s: %w: %w", name, node, ErrBadSeal, err)
		}
		to = append(to, r)
	}
	var out bytes.Buffer
	w, err := age.Encrypt(&out, to...)
	if err != nil {
		return cluster.SealedItem{}, fmt.Errorf("seal item %s: %w", name, err)
	}
	_, err = io.WriteString(w, sealPrefix+name+"\n")
	if err == nil {
		_, err = w.Write(plaintext)
	}
	if err == nil {
		err = w.Close()
	}
	if err != nil {
		return cluster.SealedItem{}, fmt.Errorf("seal item %s: %w", name, err)
	}
	item.Ciphertext = out.Bytes()
	return item, nil
}

// Open decrypts an item with any of the node's age keys. Errors wrap ErrNotRecipient or ErrBadSeal,
// and never contain plaintext.
func (i *Identity) Open(item cluster.SealedItem) ([]byte, error) {
	r, err := age.Decrypt(bytes.NewReader(item.Ciphertext), ageIdentities(i.current.Load().seals)...)
	if _, ok := errors.AsType[*age.NoIdentityMatchError](err); ok {
		return nil, fmt.Errorf("open item %s on node %s: %w, only to %s: one of those nodes must encrypt it again",
			item.Name, i.node, ErrNotRecipient, strings.Join(item.Recipients, ", "))
	}
	if err != nil {
		return nil, fmt.Errorf("open item %s on node %s: %w: %w", item.Name, i.node, ErrBadSeal, err)
	}
	head := sealPrefix + item.Name + "\n"
	data, err := io.ReadAll(io.LimitReader(r, int64(len(head)+maxSealedSize+1)))
	if err != nil {
		return nil, fmt.Errorf("open item %s on node %s: %w: %w", item.Name, i.node, ErrBadSeal, err)
	}
	plaintext, ok := bytes.CutPrefix(data, []byte(head))
	if !ok || len(plaintext) > maxSealedSize {
		return nil, fmt.Errorf("open item %s on node %s: %w: the item was encrypted under another name", item.Name, i.node, ErrBadSeal)
	}
	return plaintext, nil
}
