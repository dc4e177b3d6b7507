package desired

import (
	"slices"
	"strconv"
	"strings"
)

// EncryptedValue is a value in cluster.yaml that is encrypted to the cluster's recipient.
type EncryptedValue struct {
	Field   string // such as backup.targets.nas.password
	Armored string
}

// IsForBackups reports whether the value is in the section "backup", which has its own key besides that of the whole file.
func (v EncryptedValue) IsForBackups() bool { return strings.HasPrefix(v.Field, "backup.") }

// EncryptedValues returns every encrypted value of a cluster.yaml, in the order of the file. It
// returns nil if the file is not valid YAML.
func EncryptedValues(data []byte) []EncryptedValue {
	var values []EncryptedValue
	var walk func(v *value, field string)
	walk = func(v *value, field string) {
		if v.shape == scalar && IsEncrypted(v.text) {
			values = append(values, EncryptedValue{Field: field, Armored: v.text})
		}
		for _, e := range v.entries {
			walk(e.value, join(field, e.key))
		}
		for i, item := range v.items {
			walk(item, field+"["+strconv.Itoa(i)+"]")
		}
	}
	if tree := parseDocument(data, newReport(ClusterFile)); tree != nil {
		walk(tree, "")
	}
	return values
}

// EncryptedFiles returns the SOPS files that the service reads. A file may appear more than once.
func (s *Service) EncryptedFiles() []EncryptedFile {
	var files []EncryptedFile
	for i := range s.Container.Secrets {
		if secret := &s.Container.Secrets[i]; secret.Value == nil {
			files = append(files, secret.File)
		}
	}
	for _, variables := range slices.Concat(s.Container.SecretEnvironment, s.Container.SecretSources) {
		files = append(files, variables.File)
	}
	return files
}

// EncryptedFiles returns the SOPS files that the deployment's services and routes read. A file may
// appear more than once.
func (d *Deployment) EncryptedFiles() []EncryptedFile {
	var files []EncryptedFile
	for i := range d.Services {
		files = append(files, d.Services[i].EncryptedFiles()...)
	}
	for i := range d.RouteSecrets {
		files = append(files, d.RouteSecrets[i].File)
	}
	for i := range d.PasswordFiles {
		files = append(files, d.PasswordFiles[i].File)
	}
	return files
}
