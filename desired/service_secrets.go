package desired

import (
	"cmp"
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
		secret := Secret{Name: config.Source, Target: target, UID: file.UID, GID: file.GID, Mode: file.Mode}
		data, source, ok := b.plaintextSecret(config.Source)
		switch {
		case ok && hasPlaceholder(data) && b.project.Secrets[config.Source].Environment != "":
			secret.Value = new(b.secretChecks.secretText(data, "secrets", config.Source, "environment"))
		case ok:
			file.Data = data
			b.mountFile(mounts, source, target, file, steps)
			continue
		default:
			secret.File, _, ok = b.secretSource(config.Source, steps)
		}
		if b.checkTargetUnused(*mounts, target, steps); ok {
			out = append(out, secret)
		}
	}
	slices.SortFunc(out, func(a, b Secret) int { return cmp.Compare(a.Target, b.Target) })
	return out
}

// plaintextSecret returns the content and source of a secret that is a variable or an unencrypted file. ok is
// false if the secret is an encrypted file or has no source.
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
		"*.sops.json or *.sops.txt, and follow docs/deploy/secrets.md)", steps...)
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
	return b.readEncrypted(b.resolvePath(at.line, declared.File), at, b.rep)
}

// isEncrypted reports whether name has the form *.sops.*.
func isEncrypted(name string) bool {
	_, ok := sops.FormatOf(path.Clean(name))
	return ok
}

// envSecret reads an encrypted env file and returns it with its variable names.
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
	file, parsed, ok := b.readEncryptedEnv(config.Path, at, b.rep)
	if !ok {
		return secret
	}
	if config.Format == rawFormat && parsed.Format() == sops.Dotenv {
		b.warnf(steps, `format: raw has no effect on an encrypted file, so quotes around a value are removed and \n is a line break; `+
			"remove the format, and use a *.sops.yaml file for literal values")
	}
	return SecretEnvironment{File: file, Names: slices.Sorted(slices.Values(parsed.Keys()))}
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

// secretFieldsOf returns the canonical fields of a secret. It hashes the ciphertext, because a hash
// of the plaintext would reveal whether two secrets are equal.
func secretFieldsOf(s *Secret) (f encodedFields) {
	f.text("name", s.Name)
	f.text("target", s.Target)
	f.number("uid", int64(s.UID))
	f.number("gid", int64(s.GID))
	f.number("mode", int64(s.Mode))
	f.group("file", encryptedFields(&s.File))
	if s.Value != nil {
		f.groups("value", each(*s.Value, secretPartFields))
	}
	return f
}

func secretEnvironmentFields(s *SecretEnvironment) (f encodedFields) {
	f.texts("names", s.Names)
	f.group("file", encryptedFields(&s.File))
	return f
}

func encryptedFields(e *EncryptedFile) (f encodedFields) {
	f.text("path", cmp.Or(e.SharedPath, e.Path))
	f.add("ciphertext", e.digest())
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
