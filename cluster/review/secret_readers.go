package review

import (
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/readers"
	"github.com/jaco-sh/jaco/desired/sops"
	"github.com/jaco-sh/jaco/signing"
)

// ForeignReader is a deployment that can decrypt a file in the folder of another environment.
type ForeignReader struct {
	File       string
	Deployment string // such as shop@staging
}

func (f ForeignReader) String() string {
	return f.Deployment + " can read " + f.File + ", which belongs to another environment"
}

// FindForeignReader returns the first recipient of a file that is in foreign, or nil. The map has the names of
// deployments by their keys.
func FindForeignReader(file string, recipients []string, foreign map[string]string) *ForeignReader {
	for _, key := range recipients {
		if name, found := foreign[key]; found {
			return &ForeignReader{File: file, Deployment: name}
		}
	}
	return nil
}

// environmentSecret is a new or changed encrypted file in env/NAME/.
type environmentSecret struct {
	path       string
	owner      string // such as shop@prod
	recipients []string
}

// HasEnvironmentSecrets reports whether the change has a file whose readers NameDeployments checks.
func (r *Review) HasEnvironmentSecrets() bool { return len(r.environmentSecrets) > 0 }

// checkReaders adds a danger if a file gains a key that is no signer's, and then has more of those than deployments. A
// review does not know the keys of deployments, so it assumes one for each environment that can use the file. The
// version before is nil for a new file.
func (r *Review) checkReaders(name string, before, after *sops.File, trust *signing.Trust) {
	keys := withoutSigners(readers.Listed(after), trust)
	deployments := 1
	if owner := environmentOf(name, trust); owner != "" {
		secret := environmentSecret{path: name, owner: owner, recipients: keys}
		r.environmentSecrets = append(r.environmentSecrets, secret)
	} else if trust != nil {
		deployments = max(1, len(trust.Environments))
	}
	gained := keys
	if before != nil {
		gained = withoutSigners(onlyIn(after, before), trust)
	}
	hasStranger := slices.ContainsFunc(gained, func(key string) bool { return !isAgeKey(key) })
	if hasStranger || len(gained) > 0 && len(keys) > deployments {
		r.Dangers = append(r.Dangers, name+" can be read with a key that is neither a signer's nor the deployment's")
	}
}

// findForeignReader sets r.ForeignReader. The map has the keys of the deployment in all environments.
func (r *Review) findForeignReader(namesByKey map[string]string) {
	for _, secret := range r.environmentSecrets {
		foreign := maps.Clone(namesByKey)
		maps.DeleteFunc(foreign, func(_, name string) bool {
			deployment, _, _ := strings.Cut(name, " ") // a remark may follow
			return deployment == secret.owner
		})
		if found := FindForeignReader(secret.path, secret.recipients, foreign); found != nil {
			r.ForeignReader = found
			r.Dangers = append(r.Dangers, found.String())
		}
	}
}

// environmentOf returns the deployment, such as shop@prod, of a file in env/NAME/. It returns "" for a shared file.
func environmentOf(file string, trust *signing.Trust) string {
	parts := strings.Split(file, "/")
	isInEnvironment := len(parts) > 4 && parts[2] == signing.EnvironmentsDir
	if !isInEnvironment || trust == nil || !trust.Declares(parts[3]) {
		return ""
	}
	return signing.QualifiedName(parts[1], parts[3])
}

func withoutSigners(keys []string, trust *signing.Trust) []string {
	return slices.DeleteFunc(keys, func(key string) bool { return readers.Owner(trust, key) != nil })
}

func isAgeKey(key string) bool { return strings.HasPrefix(key, "age1") }
