package agent

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/agent/retry"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/sops"
)

// Key is the age identity (private key) of one deployment or of cluster.yaml.
type Key interface {
	// Recipient returns the public key that secrets are encrypted to, "age1…".
	Recipient() string
	// Accepts reports whether the key can decrypt data that was encrypted to the given recipient.
	// During a rotation of the cluster secret, the key also accepts its earlier recipients.
	Accepts(recipient string) bool
	// Open decrypts an ASCII-armored age file.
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
	// Decrypt decrypts an ASCII-armored age file, which must be passed exactly as it appears in
	// cluster.yaml.
	Decrypt(ctx context.Context, encrypted string) ([]byte, error)
}

// SecretFiles stores decrypted files in memory, at paths that the engine can mount. It may be used
// concurrently for different replicas.
type SecretFiles interface {
	// Put replaces the files of a replica and returns their paths. After an error, the replica has
	// no files.
	Put(replica string, files []SecretFile) (paths []string, err error)
	replicaStore
}

// replicaStore holds files for replicas.
type replicaStore interface {
	// Remove removes the files of a replica. It succeeds if there are none.
	Remove(replica string) error
	// Replicas lists the replicas that have files.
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

// secretKeeper decrypts the secrets of replicas, and manages the resulting files.
type secretKeeper struct {
	keys  Keys
	files SecretFiles
	replicaFiles
}

func newSecretKeeper(keys Keys, files SecretFiles) *secretKeeper {
	return &secretKeeper{keys: keys, files: files, replicaFiles: replicaFiles{store: files, held: map[string]bool{}}}
}

// replicaFiles tracks which replicas have files in a store, so that the files can be removed with
// their replicas.
type replicaFiles struct {
	store replicaStore

	mu     sync.Mutex      // guards the fields below
	held   map[string]bool // replicas that have files
	listed bool            // whether the map held includes files left by earlier processes
}

// provide decrypts a replica's secrets and adds them to spec. It returns a *retry.FinalError if an
// encrypted file is unusable. Other errors can be retried.
func (k *secretKeeper) provide(ctx context.Context, a action, spec *engine.ContainerSpec) error {
	c := &a.service.Container
	env, files, err := k.openAnyRevision(ctx, a)
	if err != nil {
		return err
	}
	if len(env) > 0 {
		all := map[string]string{}
		maps.Copy(all, spec.Container.Environment)
		maps.Copy(all, env)
		spec.Container.Environment = all
	}
	if len(files) == 0 {
		return nil
	}
	k.hold(a.replica.ID)
	paths, err := k.files.Put(a.replica.ID, files)
	if err != nil {
		return err
	}
	for i := range c.Secrets {
		spec.Secrets = append(spec.Secrets, engine.SecretMount{Source: paths[i], Target: c.Secrets[i].Target})
	}
	return nil
}

// openAnyRevision is like open. If the files are unusable, it tries the earlier revisions with the same spec, which
// have the same values. A commit that only damages a file changes no spec, so no rollout rejects it.
func (k *secretKeeper) openAnyRevision(ctx context.Context, a action) (map[string]string, []SecretFile, error) {
	env, files, err := k.open(ctx, a)
	if _, isUnusable := errors.AsType[*retry.FinalError](err); !isUnusable {
		return env, files, err
	}
	name := a.service.Name
	hash := a.service.SpecHash
	for {
		if a.accepted = a.accepted.Previous.WithSpec(name, hash); a.accepted == nil {
			return nil, nil, err
		}
		a.service = a.accepted.Desired.Service(name)
		if env, files, err := k.open(ctx, a); err == nil {
			return env, files, nil
		}
	}
}

// open returns a replica's secret variables and files.
func (k *secretKeeper) open(ctx context.Context, a action) (env map[string]string, files []SecretFile, err error) {
	c := &a.service.Container
	if len(c.Secrets)+len(c.SecretEnvironment)+len(c.SecretValues)+len(c.SecretSources) == 0 {
		return nil, nil, nil
	}
	key, err := k.keys.Key(ctx, a.replica.Deployment)
	if err != nil {
		return nil, nil, fmt.Errorf("get the decryption key of deployment %s: %w", a.replica.Deployment, err)
	}
	env, variables := map[string]string{}, map[string]string{}
	if err := addVariables(env, key, a, c.SecretEnvironment); err != nil {
		return nil, nil, err
	}
	if err := addVariables(variables, key, a, c.SecretSources); err != nil {
		return nil, nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(c.SecretValues)) {
		if env[name], err = c.SecretValues[name].Resolve(variables); err != nil {
			return nil, nil, &retry.FinalError{Err: fmt.Errorf("environment.%s in commit %s: %w", name, a.accepted.Revision.Short(), err)}
		}
	}
	for i := range c.Secrets {
		s := &c.Secrets[i]
		data, err := secretContent(key, a, s, variables)
		if err != nil {
			return nil, nil, err
		}
		files = append(files, SecretFile{Data: data, UID: s.UID, GID: s.GID, Mode: s.Mode})
	}
	return env, files, nil
}

// hold records that a replica is about to have files.
func (k *replicaFiles) hold(replica string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.held[replica] = true
}

// addVariables adds the listed variables of encrypted files to env.
func addVariables(env map[string]string, key Key, a action, files []desired.SecretEnvironment) error {
	for i := range files {
		plain, err := decrypt(key, a, &files[i].File)
		if err != nil {
			return err
		}
		values, err := plain.Variables()
		if err != nil {
			return secretError(a, &files[i].File, err)
		}
		for _, name := range files[i].Names {
			env[name] = values[name]
		}
	}
	return nil
}

// secretContent returns the plaintext of a secret, which is a file or uses the given variables.
func secretContent(key Key, a action, s *desired.Secret, variables map[string]string) ([]byte, error) {
	if s.Value != nil {
		text, err := s.Value.Resolve(variables)
		if err != nil {
			return nil, &retry.FinalError{Err: fmt.Errorf("secret %s in commit %s: %w", s.Name, a.accepted.Revision.Short(), err)}
		}
		return []byte(text), nil
	}
	plain, err := decrypt(key, a, &s.File)
	if err != nil {
		return nil, err
	}
	data, err := plain.Bytes()
	if err != nil {
		return nil, secretError(a, &s.File, err)
	}
	return data, nil
}

// decrypt decrypts one file of the replica's deployment. Its errors are final.
func decrypt(key Key, a action, file *desired.EncryptedFile) (*sops.Plaintext, error) {
	plain, err := Decrypt(key, a.replica.Deployment, file)
	if err != nil {
		return nil, secretError(a, file, err)
	}
	return plain, nil
}

// Decrypt decrypts a SOPS file with its deployment's key. Decryption errors include a remedy.
func Decrypt(key Key, deployment string, file *desired.EncryptedFile) (*sops.Plaintext, error) {
	parsed, err := sops.Parse(file.Path, []byte(file.Data))
	if err != nil {
		return nil, err
	}
	dataKey, err := unwrap(key, parsed)
	if err != nil {
		return nil, fmt.Errorf("%w of deployment %s: set the secret again; or, unless someone has copied another deployment's secret there, "+
			"run `sops rotate --in-place --add-age %s %s`, then commit the file",
			err, deployment, key.Recipient(), file.Path)
	}
	plain, err := parsed.Decrypt(dataKey)
	if err != nil {
		return nil, fmt.Errorf("%w: restore the file from git history, or encrypt it again", err)
	}
	return plain, nil
}

// errOtherRecipient means that a file is encrypted only to other recipients, for example because it
// was copied from another deployment.
var errOtherRecipient = errors.New("the file is not encrypted to the recipient")

// unwrap decrypts the file's data key with the deployment's key.
func unwrap(key Key, file *sops.File) ([]byte, error) {
	for _, wrapped := range file.WrappedKeys() {
		if !key.Accepts(wrapped.Recipient) {
			continue
		}
		// An entry may name this recipient but be encrypted to another, so skip it on failure.
		if dataKey, err := key.Open(wrapped.Armored); err == nil {
			return dataKey, nil
		}
	}
	return nil, errOtherRecipient
}

// secretError returns a *retry.FinalError, because the files of an accepted revision never change.
func secretError(a action, file *desired.EncryptedFile, err error) error {
	return &retry.FinalError{Err: fmt.Errorf("secret %s in commit %s: %w", file.Path, a.accepted.Revision.Short(), err)}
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

// sweep removes the files of every replica for which the callback returns false, including files
// left by an earlier process.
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
	held := slices.Sorted(maps.Keys(k.held))
	k.mu.Unlock()
	var errs []error
	for _, r := range held {
		if !wanted(r) {
			errs = append(errs, k.drop(r))
		}
	}
	return errors.Join(errs...)
}

// account returns the registry credentials that the accepted cluster.yaml defines for an image, or
// nil.
func (k *secretKeeper) account(ctx context.Context, view Views, reference string) (*engine.Account, error) {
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
	return &engine.Account{Username: registry.Username, Password: string(password)}, nil
}
