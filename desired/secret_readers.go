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

// By default, a spec hash covers an encrypted file as a whole, so a new reader changes the hash. From
// signing.RulesRelease8 on, nodes set Options.IgnoreReaders, which hashes only the encrypted values. That would
// change the hash of each running replica once. A file from before those rules therefore keeps the digest of its
// whole content while it has the same values.

// KeptDigests lists the files that keep the digest of their whole content. It is a list of KEY=DIGEST in hexadecimal,
// where KEY is the result of valuesKey. Nodes store it, so its form must never change.
type KeptDigests string

// KeptDigestsAfter returns the kept digests of the revision that follows the given revisions, which are listed newest
// first. The first revision that ignores readers fixes the list, and later revisions inherit it.
func KeptDigestsAfter(revisions ...*Deployment) KeptDigests {
	entries := map[string]string{}
	for _, d := range revisions {
		if d == nil {
			continue
		}
		if d.IgnoresReaders {
			return d.KeptDigests
		}
		for file := range distinctFiles(d) {
			key := hex.EncodeToString(file.valuesKey())
			entries[key] = cmp.Or(entries[key], key+"="+hex.EncodeToString(file.digest()))
		}
	}
	return KeptDigests(strings.Join(slices.Sorted(maps.Values(entries)), " "))
}

// digestOf returns the value of EncryptedFile.Digest.
func (k KeptDigests) digestOf(file EncryptedFile) string {
	key := file.valuesKey()
	_, rest, isKept := strings.Cut(string(k), hex.EncodeToString(key)+"=")
	text, _, _ := strings.Cut(rest, " ")
	if digest, err := hex.DecodeString(text); isKept && err == nil {
		return string(digest)
	}
	return string(key)
}

// ignoreReaders gives each file of the deployment a digest that does not depend on its readers. It skips the files of
// encrypted variables, because a spec hash covers only the ciphertext of the variable.
func ignoreReaders(d *Deployment, kept KeptDigests) {
	d.IgnoresReaders = true
	d.KeptDigests = kept
	digests := map[EncryptedFile]string{}
	for file := range distinctFiles(d) {
		digests[file] = kept.digestOf(file)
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

func distinctFiles(d *Deployment) map[EncryptedFile]bool {
	files := map[EncryptedFile]bool{}
	for _, file := range d.EncryptedFiles() {
		files[file] = true
	}
	return files
}

// digest returns the digest that stands for the file's content in a spec hash.
func (e *EncryptedFile) digest() []byte {
	if e.Digest != "" {
		return []byte(e.Digest)
	}
	sum := sha256.Sum256([]byte(e.Data))
	return sum[:]
}

// valuesKey returns a digest of the file's path and encrypted values.
func (e *EncryptedFile) valuesKey() []byte {
	parsed, err := sops.Parse(e.Path, []byte(e.Data))
	if err != nil {
		return e.digest() // a deployment with such a file does not compile
	}
	sum := sha256.Sum256(append(parsed.ValuesDigest(), cmp.Or(e.SharedPath, e.Path)...))
	return sum[:]
}
