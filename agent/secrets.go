package agent

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/sops"
)

// Key is the age identity of one unit of the fleet repository.
type Key interface {
	// Recipient is what secrets are encrypted to, for people: "age1…".
	Recipient() string
	// Accepts reports whether the key decrypts what is encrypted to a recipient. During a rotation
	// of the cluster secret that is true of earlier recipients too.
	Accepts(recipient string) bool
	// Open decrypts an age file in armor.
	Open(armored string) ([]byte, error)
}

// Keys provides the secrets that this node needs. It is safe for concurrent use. Its methods may
// call other nodes, so an error may be temporary.
type Keys interface {
	// Key returns the identity of a deployment that this node runs.
	Key(ctx context.Context, unit string) (Key, error)
	ClusterSecrets
}

// ClusterSecrets decrypts the values of cluster.yaml that this node needs.
type ClusterSecrets interface {
	// Decrypt decrypts an age file in armor, exactly as cluster.yaml has it.
	Decrypt(ctx context.Context, encrypted string) ([]byte, error)
}

// SecretFiles keeps decrypted files in memory, where the engine can mount them
// from. It may be used concurrently for different replicas.
type SecretFiles interface {
	// Put replaces the files of a replica and returns their paths. After an error
	// there are none.
	Put(replica string, files []SecretFile) (paths []string, err error)
	replicaStore
}

// replicaStore holds files for replicas.
type replicaStore interface {
	// Remove removes the files of a replica; that there are none is no error.
	Remove(replica string) error
	// Replicas lists whose files there are.
	Replicas() ([]string, error)
}

// SecretFile is one decrypted file. It prints as a placeholder.
type SecretFile struct {
	Data     []byte
	UID, GID uint32
	Mode     uint32
}

// String implements fmt.Stringer.
func (SecretFile) String() string { return "(secret)" }

// GoString implements fmt.GoStringer.
func (SecretFile) GoString() string { return "(secret)" }

// SecretMount is a file of this node that a container reads.
type SecretMount struct {
	Source string // on this node
	Target string // in the container
}

// Account is who pulls an image. It prints as its name.
type Account struct {
	Username string
	Password string
}

// String implements fmt.Stringer.
func (a Account) String() string { return a.Username }

// GoString implements fmt.GoStringer.
func (a Account) GoString() string { return a.Username }

// secretKeeper brings the secrets of replicas to where the engine finds them,
// and takes them away again.
type secretKeeper struct {
	keys  Keys
	files SecretFiles
	replicaFiles
}

func newSecretKeeper(keys Keys, files SecretFiles) *secretKeeper {
	return &secretKeeper{keys: keys, files: files, replicaFiles: replicaFiles{store: files, held: map[string]bool{}}}
}

// replicaFiles are files that go with their replicas.
type replicaFiles struct {
	store replicaStore

	mu     sync.Mutex      // guards the fields below
	held   map[string]bool // replicas that have files
	listed bool            // held has those of earlier processes too
}

// provide decrypts what a replica needs into its spec. A *finalError is about
// the files, which no repetition mends; any other error is for now.
func (k *secretKeeper) provide(ctx context.Context, a action, spec *ContainerSpec) error {
	c := &a.service.Container
	if len(c.Secrets)+len(c.SecretEnvironment) == 0 {
		return nil
	}
	key, err := k.keys.Key(ctx, a.replica.Deployment)
	if err != nil {
		return fmt.Errorf("the key to the secrets of %s: %w", a.replica.Deployment, err)
	}
	env := maps.Clone(c.Environment)
	for i := range c.SecretEnvironment {
		if env == nil {
			env = map[string]string{}
		}
		if err := addVariables(env, key, a, &c.SecretEnvironment[i]); err != nil {
			return err
		}
	}
	spec.Container.Environment = env
	if len(c.Secrets) == 0 {
		return nil
	}
	files := make([]SecretFile, len(c.Secrets))
	for i := range c.Secrets {
		s := &c.Secrets[i]
		plain, err := decrypt(key, a, &s.File)
		if err != nil {
			return err
		}
		data, err := plain.Bytes()
		if err != nil {
			return secretError(a, &s.File, err)
		}
		files[i] = SecretFile{Data: data, UID: s.UID, GID: s.GID, Mode: s.Mode}
	}
	k.hold(a.replica.ID)
	paths, err := k.files.Put(a.replica.ID, files)
	if err != nil {
		return err
	}
	for i := range c.Secrets {
		spec.Secrets = append(spec.Secrets, SecretMount{Source: paths[i], Target: c.Secrets[i].Target})
	}
	return nil
}

// hold notes that a replica is about to have files.
func (k *replicaFiles) hold(replica string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.held[replica] = true
}

func addVariables(env map[string]string, key Key, a action, s *desired.SecretEnvironment) error {
	plain, err := decrypt(key, a, &s.File)
	if err != nil {
		return err
	}
	values, err := plain.Variables()
	if err != nil {
		return secretError(a, &s.File, err)
	}
	for _, name := range s.Names {
		env[name] = values[name]
	}
	return nil
}

// decrypt opens one file of the replica's deployment.
func decrypt(key Key, a action, file *desired.EncryptedFile) (*sops.Plaintext, error) {
	plain, err := Decrypt(key, a.replica.Deployment, file)
	if err != nil {
		return nil, secretError(a, file, err)
	}
	return plain, nil
}

// Decrypt opens an encrypted file of a deployment with its identity. An error says
// what to do about the file.
func Decrypt(key Key, deployment string, file *desired.EncryptedFile) (*sops.Plaintext, error) {
	parsed, err := sops.Parse(file.Path, []byte(file.Data))
	if err != nil {
		return nil, err
	}
	dataKey, err := unwrap(key, parsed)
	if err != nil {
		return nil, fmt.Errorf("%w of deployment %s: whoever can decrypt it runs `sops rotate --in-place --add-age %s %s` and commits the file",
			err, deployment, key.Recipient(), file.Path)
	}
	plain, err := parsed.Decrypt(dataKey)
	if err != nil {
		return nil, fmt.Errorf("%w: take it back from git as it was, or encrypt it anew", err)
	}
	return plain, nil
}

// errOtherRecipient is returned for what is encrypted to others alone, as a file
// is that was copied from another deployment.
var errOtherRecipient = errors.New("it is not encrypted to the recipient")

// unwrap finds the data key that is encrypted to this deployment.
func unwrap(key Key, file *sops.File) ([]byte, error) {
	for _, wrapped := range file.WrappedKeys() {
		if !key.Accepts(wrapped.Recipient) {
			continue
		}
		// An entry that only says so is one for somebody else.
		if dataKey, err := key.Open(wrapped.Armored); err == nil {
			return dataKey, nil
		}
	}
	return nil, errOtherRecipient
}

// secretError is final: the accepted file is what it is.
func secretError(a action, file *desired.EncryptedFile, err error) error {
	return &finalError{fmt.Errorf("secret %s of %s: %w", file.Path, a.accepted.Revision.Short(), err)}
}

// drop removes the files of a replica.
func (k *replicaFiles) drop(replica string) error {
	k.mu.Lock()
	held := k.held[replica]
	k.mu.Unlock()
	if !held {
		return nil
	}
	if err := k.store.Remove(replica); err != nil {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.held, replica)
	return nil
}

// sweep removes the files of all replicas but those that are wanted, also what
// an earlier process left.
func (k *replicaFiles) sweep(wanted func(replica string) bool) error {
	k.mu.Lock()
	listed := k.listed
	k.mu.Unlock()
	if !listed {
		replicas, err := k.store.Replicas()
		if err != nil {
			return err
		}
		k.mu.Lock()
		for _, r := range replicas {
			k.held[r] = true
		}
		k.listed = true
		k.mu.Unlock()
	}
	k.mu.Lock()
	held := sortedKeys(k.held)
	k.mu.Unlock()
	var errs []error
	for _, r := range held {
		if !wanted(r) {
			errs = append(errs, k.drop(r))
		}
	}
	return errors.Join(errs...)
}

// account returns the registry account for an image from the accepted cluster.yaml, or nil.
func (k *secretKeeper) account(ctx context.Context, view Views, reference string) (*Account, error) {
	v := view.View()
	if v == nil {
		return nil, nil
	}
	registry := v.Cluster.Registry(reference)
	if registry == nil {
		return nil, nil
	}
	password, err := k.keys.Decrypt(ctx, registry.Password)
	if err != nil {
		return nil, fmt.Errorf("%s: registries.%s.password: %w", desired.ClusterFile, registry.Prefix, err)
	}
	return &Account{Username: registry.Username, Password: string(password)}, nil
}
