package stackimport

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/consts"
	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/desired/secretguess"
)

// variablesOverride holds the settings that give a service its converted variables.
type variablesOverride struct {
	EnvFile envFileList `yaml:"env_file,omitempty"`
	// Environment removes the entries that have no value.
	Environment map[string]*yaml.Node `yaml:"environment,omitempty"`
}

// envFileList holds the env files that follow or replace a service's own env files.
type envFileList struct {
	names    []string
	replaces bool
}

// IsZero implements yaml.IsZeroer.
func (l envFileList) IsZero() bool { return len(l.names) == 0 && !l.replaces }

// MarshalYAML implements yaml.Marshaler.
func (l envFileList) MarshalYAML() (any, error) {
	if l.replaces {
		return replace[[]string]{l.names}, nil
	}
	return l.names, nil
}

func (d *deployment) lookup(name string) (string, bool) {
	value, ok := d.variables[name]
	return value, ok
}

// convertVariables converts the files for ${VAR}, and each env_file.
func (d *deployment) convertVariables() {
	var list []string
	uses := d.readFieldUses()
	rest := maps.Clone(d.variables) // those of the shell or of a Swarm stack
	for _, file := range d.sources.envFiles {
		if slices.Contains(d.envFiles, file) {
			continue
		}
		values := d.readEnv(file, "", d.lookup)
		maps.DeleteFunc(values, func(name, _ string) bool { _, overridden := d.variables[name]; return overridden })
		names := d.splitEnv(file, d.usedVariables(file, values, uses), uses, true)
		list = append(list, slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !isEncrypted(name) })...)
	}
	for _, file := range d.envFiles {
		values := d.readEnv(file, "", d.lookup)
		for name := range values {
			values[name] = d.variables[name]
			delete(rest, name)
		}
		list = append(list, d.splitEnv(file, d.usedVariables(file, values, uses), uses, false)...)
	}
	encrypted := slices.ContainsFunc(list, isEncrypted)
	for name, value := range rest {
		encrypted = encrypted || chooseTreatment(d.options, name, value, false, uses[name]) == writeEncrypted
	}
	for _, name := range slices.Sorted(maps.Keys(d.sources.uses)) {
		if _, set := d.variables[name]; set || !d.sources.uses[name].required || name == consts.ComposeProjectName || d.isIncluded(name) {
			continue
		}
		if len(d.containers) == 0 {
			d.todof("variable %s is not set, so it is empty", name)
		}
		if encrypted { // an unset variable would be an error
			rest[name] = ""
		}
	}
	if len(rest) > 0 {
		list = append(list, d.splitEnv(filepath.Join(d.dir, d.unusedName("variables.env")), rest, uses, false)...)
	}
	if !slices.Equal(list, []string{".env"}) {
		d.settings.Environment = slices.Compact(list)
	}
	d.convertEnvFiles(encrypted)
}

// usedVariables returns the values of a file for ${VAR}. If other stacks may share the file, it returns only those that
// the deployment uses, because the others may be their secrets.
func (d *deployment) usedVariables(file string, values map[string]string, uses map[string]fieldUse) map[string]string {
	if !d.mayBeShared(file) {
		return values
	}
	for _, service := range d.services() {
		if slices.ContainsFunc(service.EnvFiles, func(f types.EnvFile) bool { return f.Path == file }) {
			return values
		}
	}
	maps.DeleteFunc(values, func(name, _ string) bool {
		_, inComposeFile := d.sources.uses[name]
		_, inField := uses[name]
		return !inComposeFile && !inField && !strings.HasPrefix(name, "COMPOSE_")
	})
	return values
}

// mayBeShared reports whether an env file is a link, is outside of the stack's folder, or is beside the compose file of
// another stack. That stack need not be part of this import.
func (d *deployment) mayBeShared(file string) bool {
	_, isInside := d.inside(file)
	if info, err := os.Lstat(file); err != nil || !info.Mode().IsRegular() || !isInside {
		return true
	}
	entries, _ := os.ReadDir(filepath.Dir(file)) // an unreadable folder shows no other stack
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		other := filepath.Join(filepath.Dir(file), e.Name())
		if extension := path.Ext(other); extension != ".yaml" && extension != ".yml" || d.sources.compose[other] != nil {
			return false
		}
		data, _ := os.ReadFile(other)
		return composeSection.Match(data)
	})
}

// composeSection matches a line that only a compose file has.
var composeSection = regexp.MustCompile(`(?m)^\W*(services|include)\W?:`)

// removeUnsetSecrets removes the entries of a service's environment that have no value, if JACO would take them for
// missing secrets. The parameter inFiles holds the variables of the service's env files.
func (d *deployment) removeUnsetSecrets(service *types.ServiceConfig, inFiles map[string]string) {
	entries := map[string]*yaml.Node{}
	for name, value := range service.Environment {
		if value != nil || !secretguess.IsRequiredName(name) {
			continue
		}
		entries[name] = &yaml.Node{Kind: yaml.ScalarNode, Tag: "!reset", Value: "null"}
		if _, hidesValue := inFiles[name]; hidesValue { // without the entry, the container would get that value
			entries[name] = &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str"}
		}
	}
	if len(entries) > 0 {
		d.override.service(service.Name).Environment = entries
		d.todof("service %s gets no value for %s; before you set one, remove its entry from %s",
			service.Name, strings.Join(slices.Sorted(maps.Keys(entries)), ", "), overrideFile)
	}
}

// isIncluded reports whether the env file of an included project sets a variable.
func (d *deployment) isIncluded(name string) bool {
	return slices.ContainsFunc(d.sources.envFiles, func(file string) bool {
		values, _ := readEnvFile(file, "", d.lookup) // convertVariables has reported any error
		_, set := values[name]
		return set
	})
}

// convertEnvFiles converts the env_file entries of the services. The flag is set if a file for ${VAR} is encrypted.
func (d *deployment) convertEnvFiles(hasEncryptedVariables bool) {
	for _, service := range d.services() {
		var names, original []string
		earlier := map[string]string{}
		for _, file := range service.EnvFiles {
			if _, err := os.Stat(file.Path); errors.Is(err, fs.ErrNotExist) && !bool(file.Required) {
				continue
			}
			values := d.readEnv(file.Path, file.Format, func(name string) (string, bool) {
				if value, ok := d.lookup(name); ok {
					return value, true
				}
				value, ok := earlier[name]
				return value, ok
			})
			maps.Copy(earlier, values)
			name, _ := d.inside(file.Path)
			names, original = append(names, d.convertEnv(file.Path, values, false)...), append(original, name+file.Format)
		}
		if !slices.Equal(names, original) || len(original) < len(service.EnvFiles) {
			d.override.service(service.Name).EnvFile = envFileList{names: names, replaces: true}
		}
		if hasEncryptedVariables {
			d.removeUnsetSecrets(&service, earlier)
		}
	}
}

func (d *deployment) readEnv(file, format string, lookup func(string) (string, bool)) map[string]string {
	values, err := readEnvFile(file, format, lookup)
	if err != nil {
		d.failf("%v", err)
	}
	return values
}

// convertEnv is splitEnv for an env_file, whose variables only the container reads.
func (d *deployment) convertEnv(file string, values map[string]string, needsPlain bool) []string {
	return d.splitEnv(file, values, nil, needsPlain)
}

// splitEnv splits an env file into a plain and an encrypted file, and returns the names of those that it needs. The
// plain file is regenerated, because comments may hold old passwords.
func (d *deployment) splitEnv(file string, values map[string]string, uses map[string]fieldUse, needsPlain bool) []string {
	if names, done := d.converted[file]; done {
		return names
	}
	name, ok := d.inside(file)
	if !ok || isEncrypted(name) {
		name = d.unusedName(strings.ReplaceAll(filepath.Base(filepath.Dir(file))+"-"+filepath.Base(file), ".sops.", "."))
	}
	var plain strings.Builder
	var doubtful []string
	secrets, inGit := map[string]string{}, d.git.has(file)
	passwords := slices.Concat(likelySecrets(d.options, d.variables), likelySecrets(d.options, values))
	for _, variable := range slices.Sorted(maps.Keys(values)) {
		value := values[variable]
		chosen := chooseTreatment(d.options, variable, value, inGit, uses[variable])
		// The values are expanded, so CONNECTION=host=db;pw=${PASSWORD} has the password.
		hasPassword := slices.ContainsFunc(passwords, func(password string) bool { return strings.Contains(value, password) })
		if hasPassword && uses[variable].readable == "" && !slices.Contains(d.options.Plain, variable) && !strings.HasPrefix(variable, "COMPOSE_") {
			chosen = writeEncrypted
		}
		switch chosen {
		case writeEncrypted:
			secrets[variable] = value
		case refuseSecret:
			remedy := "pass " + plainFlag(variable)
			if slices.Contains(d.options.Secret, variable) {
				remedy = "remove it from --secret"
			}
			d.failf("%s is a secret, but %s cannot hold an encrypted variable; take it out of that field, or %s", variable, uses[variable].readable, remedy)
		case writeDoubtful:
			doubtful = append(doubtful, variable)
			fallthrough
		case writePlain:
			fmt.Fprintf(&plain, "%s=%s\n", variable, quotePlain(value))
		}
	}
	if len(doubtful) > 0 {
		d.todof("%s has %s in plaintext, for fields that must be readable; take any secret out of those fields before you commit, or confirm with %s",
			name, strings.Join(doubtful, ", "), plainFlag(doubtful...))
	}
	var names []string
	if plain.Len() > 0 || len(secrets) == 0 || needsPlain {
		d.out[name], names = File{Data: []byte(plain.String()), Private: plain.Len() > 0 && !inGit}, []string{name}
	}
	names = append(names, d.addEncryptedVariables(name, secrets)...)
	d.converted[file] = names
	return names
}

func isEncrypted(name string) bool { return strings.Contains(path.Base(name), ".sops.") }

// unusedName returns the given path, with a number in front of the file name if the path is taken.
func (d *deployment) unusedName(name string) string {
	dir, base := path.Split(name)
	for n := 2; ; n++ {
		_, written := d.out[name]
		_, err := os.Lstat(filepath.Join(d.dir, name))
		if !written && d.secrets[name] == nil && (err != nil || d.swarm != nil) {
			return name
		}
		name = fmt.Sprintf("%s%d-%s", dir, n, base)
	}
}

var bareValue = regexp.MustCompile(`^[\w./:@,+=%-]*$`)

// quotePlain formats a value for a plain env file.
func quotePlain(value string) string {
	if bareValue.MatchString(value) {
		return value
	}
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", `\$`, "\n", `\n`, "\r", `\r`).Replace(value) + `"`
}

// convertSecrets encrypts the files of the secrets that the services use.
func (d *deployment) convertSecrets() {
	for _, service := range d.services() {
		for _, used := range service.Secrets {
			file := d.model.Secrets[used.Source].File
			if _, done := d.override.Secrets[used.Source]; done || file == "" {
				continue
			}
			data, err := os.ReadFile(file)
			if err != nil {
				d.failf("secret %s: %v", used.Source, err)
			}
			d.addSecret(used.Source, data)
		}
	}
}

// addSecret declares a secret with an encrypted file.
func (d *deployment) addSecret(name string, data []byte) {
	file := d.unusedName(name + ".sops.txt")
	d.secrets[file], d.override.Secrets[name] = append([]byte{}, data...), replace[secretSource]{secretSource{file}}
}
