package desired

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/desired/sops"
)

// A spec hash covers an encrypted file in one of three ways, which the rules of its revision select:
//
//   - By default, it covers the whole file, so a new reader changes the hash.
//   - With Options.IgnoreReaders and Options.HashCiphertexts, it covers the encrypted values, so a new data key does.
//   - With only Options.IgnoreReaders, it covers their nonces, so only a new value does.
//
// A change of the rules would change the hash of each running replica once. A secret therefore keeps its earlier digest
// while it has the same value.

// KeptDigests lists the secrets that keep an earlier digest. It is a list of KEY=DIGEST in hexadecimal, where KEY is
// the result of secretDigests.fileKey or encryptedVariable.key. Nodes store it, so its form must never change.
type KeptDigests string

// KeptDigestsAfter returns the kept digests of the revision that follows the given revisions, which are listed newest
// first. The first revision under new rules fixes the list, and later revisions inherit it.
func (o Options) KeptDigestsAfter(revisions ...*Deployment) KeptDigests {
	next := secretDigests{hashesCiphertexts: o.HashCiphertexts}
	entries := map[string]string{}
	keep := func(key, digest string) { entries[key] = cmp.Or(entries[key], key+"="+digest) }
	for _, d := range revisions {
		if d == nil {
			continue
		}
		if d.IgnoresReaders && d.HashesCiphertexts == o.HashCiphertexts {
			return d.KeptDigests
		}
		for entry := range strings.FieldsSeq(string(d.KeptDigests)) { // the proof of an old replica needs them
			key, digest, _ := strings.Cut(entry, "=")
			keep(key, digest)
		}
		for file := range distinctFiles(d) {
			keep(hex.EncodeToString(next.fileKey(file)), hex.EncodeToString(file.digest()))
		}
		for variable := range encryptedVariables(d) {
			if !o.HashCiphertexts {
				keep(variable.key(), variable.ciphertextDigest())
			}
		}
	}
	return KeptDigests(strings.Join(slices.Sorted(maps.Values(entries)), " "))
}

// find returns the kept digest for a key, or else the key.
func (k KeptDigests) find(key string) string {
	_, rest, _ := strings.Cut(string(k), key+"=")
	digest, _, _ := strings.Cut(rest, " ")
	return cmp.Or(digest, key)
}

// secretDigests computes the digests that stand for secrets in spec hashes. Its fields come from Options.
type secretDigests struct {
	ignoresReaders    bool
	hashesCiphertexts bool
	kept              KeptDigests
}

// ofVariable returns the value of SecretPart.Digest.
func (s secretDigests) ofVariable(v encryptedVariable) string {
	if !s.ignoresReaders || s.hashesCiphertexts {
		return v.ciphertextDigest()
	}
	return s.kept.find(v.key())
}

// setOnFiles gives each file of the deployment a digest that does not depend on its readers. It skips the files of
// encrypted variables, because a spec hash covers only the variable.
func (s secretDigests) setOnFiles(d *Deployment) {
	if !s.ignoresReaders {
		return
	}
	d.IgnoresReaders = true
	d.HashesCiphertexts = s.hashesCiphertexts
	d.KeptDigests = s.kept
	digests := map[EncryptedFile]string{}
	for file := range distinctFiles(d) {
		digest, _ := hex.DecodeString(s.kept.find(hex.EncodeToString(s.fileKey(file)))) // both are hexadecimal
		digests[file] = string(digest)
	}
	set := func(file *EncryptedFile) { file.Digest = digests[*file] }
	for i := range d.Services {
		c := &d.Services[i].Container
		for j := range c.Secrets {
			set(&c.Secrets[j].File)
		}
		for j := range c.SecretEnvironment {
			set(&c.SecretEnvironment[j].File)
		}
	}
	for _, secrets := range [][]RouteSecret{d.RouteSecrets, d.PasswordFiles} {
		for i := range secrets {
			set(&secrets[i].File)
		}
	}
}

// fileKey returns a digest of a file's path and values.
func (s secretDigests) fileKey(file EncryptedFile) []byte {
	parsed, err := sops.Parse(file.Path, []byte(file.Data))
	if err != nil {
		return file.digest() // a deployment with such a file does not compile
	}
	values := parsed.NoncesDigest
	if s.hashesCiphertexts {
		values = parsed.ValuesDigest
	}
	sum := sha256.Sum256(append(values(), cmp.Or(file.SharedPath, file.Path)...))
	return sum[:]
}

func distinctFiles(d *Deployment) map[EncryptedFile]bool {
	files := map[EncryptedFile]bool{}
	for _, file := range d.EncryptedFiles() {
		files[file] = true
	}
	return files
}

// digest returns the digest that a spec hash uses instead of the file's content.
func (e *EncryptedFile) digest() []byte {
	if e.Digest != "" {
		return []byte(e.Digest)
	}
	sum := sha256.Sum256([]byte(e.Data))
	return sum[:]
}

// encryptedVariable is a variable of an encrypted file, with its stored value.
type encryptedVariable struct{ name, ciphertext string }

func (v encryptedVariable) key() string { return hexDigest(v.name + "=" + sops.ValueID(v.ciphertext)) }

func (v encryptedVariable) ciphertextDigest() string { return hexDigest(v.ciphertext) }

func hexDigest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:])
}

// encryptedVariables returns the encrypted variables that the services of a deployment refer to.
func encryptedVariables(d *Deployment) map[encryptedVariable]bool {
	names := map[EncryptedFile][]string{}
	for i := range d.Services {
		for _, source := range d.Services[i].Container.SecretSources {
			names[source.File] = append(names[source.File], source.Names...)
		}
	}
	variables := map[encryptedVariable]bool{}
	for file, used := range names {
		parsed, err := sops.Parse(file.Path, []byte(file.Data))
		if err != nil {
			continue // a deployment with such a file does not compile
		}
		ciphertexts := parsed.Ciphertexts()
		for _, name := range used {
			variables[encryptedVariable{name, ciphertexts[name]}] = true
		}
	}
	return variables
}
