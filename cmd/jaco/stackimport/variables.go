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

	"github.com/jaco-sh/jaco/desired"
)

// variablesOverride holds the settings that give a service its converted variables.
type variablesOverride struct {
	EnvFile *replace[[]string] `yaml:"env_file,omitempty"`
}

// mustEncrypt decides whether a variable is encrypted. A variable of a file that is not in git is encrypted unless it is clearly
// ordinary, or the compose files need it in a field that must be readable.
func (d *deployment) mustEncrypt(name, value string, inGit bool) bool {
	switch u := d.sources.uses[name]; {
	case strings.HasPrefix(name, "COMPOSE_"):
		return false
	case u.secret:
		return true
	case u.structural:
		return desired.LooksSecret(name, value)
	case u.text, inGit:
		return looksSecret(name, value)
	}
	return looksSecret(name, value) || strings.ContainsAny(value, "\r\n") || !ordinaryName.MatchString(name) && !ordinaryValue.MatchString(value)
}

func (d *deployment) lookup(name string) (string, bool) {
	value, ok := d.variables[name]
	return value, ok
}

// convertVariables converts the files for ${VAR}, and each env_file.
func (d *deployment) convertVariables() {
	var list []string
	rest := maps.Clone(d.variables) // those of the shell or of a Swarm stack
	for _, file := range d.sources.envFiles {
		if slices.Contains(d.envFiles, file) {
			continue
		}
		values := d.readEnv(file, "", d.lookup)
		maps.DeleteFunc(values, func(name, _ string) bool { _, overridden := d.variables[name]; return overridden })
		names := d.convertEnv(file, values, true)
		list = append(list, slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !isEncrypted(name) })...)
	}
	for _, file := range d.envFiles {
		values := d.readEnv(file, "", d.lookup)
		for name := range values {
			values[name] = d.variables[name]
			delete(rest, name)
		}
		list = append(list, d.convertEnv(file, values, false)...)
	}
	encrypted := slices.ContainsFunc(list, isEncrypted)
	for name, value := range rest {
		encrypted = encrypted || d.mustEncrypt(name, value, false)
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
		list = append(list, d.convertEnv(filepath.Join(d.dir, d.unusedName("variables.env")), rest, false)...)
	}
	if !slices.Equal(list, []string{".env"}) {
		d.settings.Environment = slices.Compact(list)
	}
	d.convertEnvFiles()
}

// isIncluded reports whether the env file of an included project sets a variable.
func (d *deployment) isIncluded(name string) bool {
	return slices.ContainsFunc(d.sources.envFiles, func(file string) bool {
		values, _ := readEnvFile(file, "", d.lookup) // convertVariables has reported any error
		_, set := values[name]
		return set
	})
}

// convertEnvFiles converts the env_file entries of the services.
func (d *deployment) convertEnvFiles() {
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
			d.override.service(service.Name).EnvFile = &replace[[]string]{names}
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

// convertEnv splits an env file into a plain and an encrypted file, and returns the names of those that it needs. The
// plain file is regenerated, because comments may hold old passwords.
func (d *deployment) convertEnv(file string, values map[string]string, needsPlain bool) []string {
	if names, done := d.converted[file]; done {
		return names
	}
	name, ok := d.inside(file)
	if !ok || isEncrypted(name) {
		name = d.unusedName(strings.ReplaceAll(filepath.Base(filepath.Dir(file))+"-"+filepath.Base(file), ".sops.", "."))
	}
	var plain strings.Builder
	secrets, inGit := map[string]string{}, d.git.has(file)
	for _, variable := range slices.Sorted(maps.Keys(values)) {
		if value := values[variable]; d.mustEncrypt(variable, value, inGit) {
			secrets[variable] = value
		} else {
			fmt.Fprintf(&plain, "%s=%s\n", variable, quotePlain(value))
		}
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
