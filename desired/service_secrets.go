package desired

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/jaco-sh/jaco/desired/sops"
)

// variableName matches the variable names that an encrypted env file may set.
var variableName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_.-]*$`)

// Compose's default directory and file mode for secrets.
const (
	secretsDirectory  = "/run/secrets"
	defaultSecretMode = 0o444
)

// secrets returns a service's encrypted secrets, sorted by target. It appends the service's
// plaintext secrets to the given list of mounts.
func (b *builder) secrets(svc types.ServiceConfig, mounts *[]Mount) []Secret {
	var out []Secret
	for i, config := range svc.Secrets {
		steps := []string{"services", svc.Name, "secrets", strconv.Itoa(i)}
		target, file := b.fileReference(types.FileReferenceConfig(config), secretsDirectory, steps)
		if slices.ContainsFunc(out, func(s Secret) bool { return s.Target == target }) {
			b.failf(append(steps, "target"), "something is already mounted at %s", quoted(target))
		}
		if clear, source, ok := b.plaintextSecret(config.Source); ok {
			file.Data = clear
			b.mountFile(mounts, source, target, file, steps)
			continue
		}
		b.checkTargetUnused(*mounts, target, steps)
		if encrypted, _, ok := b.secretSource(config.Source, steps); ok {
			out = append(out, Secret{Name: config.Source, File: encrypted, Target: target, UID: file.UID, GID: file.GID, Mode: file.Mode})
		}
	}
	slices.SortFunc(out, func(a, b Secret) int { return cmp.Compare(a.Target, b.Target) })
	return out
}

// plaintextSecret returns the content and source of an unencrypted secret. ok is false if the
// secret is encrypted or has no source.
func (b *builder) plaintextSecret(name string) (data, source string, ok bool) {
	declared, known := b.project.Secrets[name]
	if !known || declared.Environment == "" && (declared.File == "" || isEncrypted(declared.File)) {
		return "", "", false
	}
	if declared.Environment != "" {
		return b.variable(declared.Environment, []string{"secrets", name, "environment"}), "environment", true
	}
	steps := []string{"secrets", name, "file"}
	if data, ok = b.referencedFile(declared.File, steps); !ok {
		return "", "", true
	}
	source = b.resolvePathAt(declared.File, steps)
	b.need(PrivilegeClearSecrets, "this secret file is not encrypted (to encrypt it, rename it to *.sops.env, *.sops.yaml, "+
		"*.sops.json or *.sops.txt: "+b.encryptCommand(b.repositoryPath(source))+")", steps...)
	return data, source, true
}

// ownerID parses a numeric user or group ID.
func (b *builder) ownerID(text string, steps []string) uint32 {
	if text == "" {
		return 0
	}
	id, err := strconv.ParseUint(text, 10, 31)
	if err != nil {
		b.failf(steps, "%s is not a numeric ID; user and group names cannot be resolved outside the image", quoted(text))
	}
	return uint32(id)
}

// secretSource reads the encrypted file of a declared secret.
func (b *builder) secretSource(name string, steps []string) (EncryptedFile, *sops.File, bool) {
	declared, ok := b.project.Secrets[name]
	if !ok {
		b.failf(steps, "secret %s is not declared under secrets", quoted(name))
		return EncryptedFile{}, nil, false
	}
	b.checkObjectName("secrets", name)
	at := locate(b.tree, []string{"secrets", name, "file"})
	if declared.File == "" {
		b.rep.addf(at.line, at.name, "a file is missing")
		return EncryptedFile{}, nil, false
	}
	return b.readEncrypted(b.resolvePath(at.line, declared.File), at)
}

// isEncrypted reports whether name has the form *.sops.*.
func isEncrypted(name string) bool {
	_, ok := sops.FormatOf(path.Clean(name))
	return ok
}

// readEncrypted reads and parses a SOPS file in the deployment's folder. The parameter at locates
// the compose field that refers to the file. A file that is not actually encrypted is refused.
func (b *builder) readEncrypted(name string, at place) (EncryptedFile, *sops.File, bool) {
	none := EncryptedFile{}
	if !b.checkInsideFolder(name, at.line, at.name, b.rep) {
		return none, nil, false
	}
	name = path.Clean(name)
	file, layer := EncryptedFile{Path: b.repositoryPath(name)}, b.fsys.resolve(name)
	if layer != name {
		file.SharedPath = path.Join(b.prefix, name)
	}
	if !isEncrypted(name) {
		b.rep.addf(at.line, at.name, "%s", refused(notPlanned,
			quoted(name)+" is not named like an encrypted file: rename it to *.sops.env, *.sops.yaml, *.sops.json or *.sops.txt, "+
				"and encrypt it: "+b.encryptCommand(file.Path)))
		return none, nil, false
	}
	data, known := b.envFiles[layer]
	if !known {
		var err error
		if data, err = readFile(b.fsys, name); err != nil {
			b.rep.addf(at.line, at.name, "%s: %s", quoted(name), readError(err))
			return none, nil, false
		}
		b.envFiles[layer] = data
	}
	if err := b.expander.spend(len(data)); err != nil { // the file counts each time it is used
		b.fileReport(name).addf(0, "", "%s", err)
		return none, nil, false
	}
	parsed, err := b.parseEncrypted(layer, data)
	switch {
	case errors.Is(err, sops.ErrNotEncrypted):
		b.fileReport(name).addf(0, "",
			"%s, so anyone with access to the repository can read it: encrypt it (%s), and rotate its secrets, because the plaintext stays in the history",
			err, b.encryptCommand(file.Path))
		return none, nil, false
	case err != nil:
		b.fileReport(name).addf(0, "", "%s", err)
		return none, nil, false
	}
	file.Data = string(data)
	return file, parsed, true
}

// parsedSecret is the result of sops.Parse.
type parsedSecret struct {
	file *sops.File
	err  error
}

// parseEncrypted parses a SOPS file, or returns the result of an earlier call.
func (b *builder) parseEncrypted(layer string, data []byte) (*sops.File, error) {
	parsed, known := b.encrypted[layer]
	if !known {
		if !b.budget.spend(len(data), parseCost) {
			return nil, errOverBudget
		}
		parsed.file, parsed.err = sops.Parse(layer, data)
		b.encrypted[layer] = parsed
	}
	return parsed.file, parsed.err
}

// encryptCommand returns the command that encrypts a file for this deployment.
func (b *builder) encryptCommand(file string) string {
	return fmt.Sprintf(`sops encrypt --in-place --age "$(jaco status recipient %s)" %s`, deploymentReference(b.name, b.folder, b.environmentName), file)
}

// envSecret reads an encrypted env file and returns it with its variable names. SOPS does not
// encrypt the names, so no decryption key is needed.
func (b *builder) envSecret(service string, i int, config types.EnvFile) SecretEnvironment {
	steps := b.itemSteps(service, "env_file", i)
	at := locate(b.tree, steps)
	var secret SecretEnvironment
	config.Path = b.resolvePath(at.line, config.Path)
	name := path.Clean(config.Path)
	if isLocalPath(config.Path) && !bool(config.Required) && !b.exists(name) {
		return secret
	}
	b.need(PrivilegeEnvSecrets, whyStoredInPlaintext, steps...)
	file, parsed, ok := b.readEncrypted(config.Path, at)
	if !ok {
		return secret
	}
	if parsed.Format() != sops.Dotenv {
		b.rep.addf(at.line, at.name, "%s is not a dotenv file: an encrypted env_file must be named *.sops.env", quoted(name))
		return secret
	}
	names := parsed.Keys()
	if !b.budget.spend(len(names), itemCost) {
		return secret
	}
	b.fileReport(name).checkLimit(variablesLimit, 0, len(names))
	if len(names) > MaxEntries {
		b.fileReport(name).addf(0, "", "more than the limit of %d variables in one file", MaxEntries)
		return secret
	}
	for _, key := range names {
		if !variableName.MatchString(key) {
			b.fileReport(name).addf(0, "", "%s is not a valid variable name", quoted(key))
		}
	}
	slices.Sort(names)
	return SecretEnvironment{File: file, Names: names}
}

// secretNames tracks which encrypted file supplies each variable.
type secretNames struct{ files []SecretEnvironment }

// add appends an encrypted env file, whose variables override the same variables in earlier files.
// It returns the file's variable names.
func (s *secretNames) add(file SecretEnvironment) []string {
	names := file.Names
	for _, name := range names {
		s.drop(name)
	}
	if len(names) > 0 {
		s.files = append(s.files, file)
	}
	return names
}

// drop removes a variable that is overridden, and any file that then supplies no variables.
func (s *secretNames) drop(name string) {
	if len(s.files) == 0 {
		return
	}
	for i := range s.files {
		if at, found := slices.BinarySearch(s.files[i].Names, name); found {
			s.files[i].Names = slices.Concat(s.files[i].Names[:at], s.files[i].Names[at+1:])
		}
	}
	s.files = slices.DeleteFunc(s.files, func(f SecretEnvironment) bool { return len(f.Names) == 0 })
}

// limitSecrets enforces MaxSecretBytes, which bounds how much a node decrypts for one replica.
func (b *builder) limitSecrets(service string, c *Container) {
	total := 0
	for _, s := range c.Secrets {
		total += len(s.File.Data)
	}
	for _, s := range c.SecretEnvironment {
		total += len(s.File.Data)
	}
	b.checkServiceLimit(secretsLimit, service, total)
	if total > MaxSecretBytes {
		b.failf([]string{"services", service}, "%d bytes of encrypted files, more than the limit of %d per service", total, MaxSecretBytes)
	}
}

// secretFieldsOf returns the canonical fields of a secret. It hashes the ciphertext, because a hash
// of the plaintext would reveal whether two secrets are equal.

func secretFieldsOf(s *Secret) (f encodedFields) {
	f.text("name", s.Name)
	f.text("target", s.Target)
	f.number("uid", int64(s.UID))
	f.number("gid", int64(s.GID))
	f.number("mode", int64(s.Mode))
	f.group("file", encryptedFields(&s.File))
	return f
}

func secretEnvironmentFields(s *SecretEnvironment) (f encodedFields) {
	f.texts("names", s.Names)
	f.group("file", encryptedFields(&s.File))
	return f
}

func encryptedFields(e *EncryptedFile) (f encodedFields) {
	digest := sha256.Sum256([]byte(e.Data))
	f.text("path", cmp.Or(e.SharedPath, e.Path))
	f.add("ciphertext", digest[:])
	return f
}

// secretsByName returns the canonical encoding of each of the container's secrets, for comparisons.
func secretsByName(c *Container) map[string]string {
	out := map[string]string{}
	for i := range c.Secrets {
		out[c.Secrets[i].Name] += string(secretFieldsOf(&c.Secrets[i]).encode())
	}
	return out
}

func envFilesByPath(c *Container) map[string]string {
	out := map[string]string{}
	for i := range c.SecretEnvironment {
		s := &c.SecretEnvironment[i]
		out[path.Base(s.File.Path)] += string(secretEnvironmentFields(s).encode())
	}
	return out
}
