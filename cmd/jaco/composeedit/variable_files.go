package composeedit

import (
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/desired"
)

// HasEnvironment reports whether the folder has files for an environment.
func (f Files) HasEnvironment(environment string) bool {
	for name := range f {
		if strings.HasPrefix(name, desired.EnvironmentPath(environment, "")+"/") {
			return true
		}
	}
	return false
}

// VariableFiles returns the files from which an environment reads ${VAR}, and whether its own jaco.yaml lists them. The
// environment is "" for a folder without environments.
func (f Files) VariableFiles(environment string) (names []string, isOwn bool) {
	const defaultFile = ".env"
	if names, isOwn = listedVariableFiles(f[desired.EnvironmentPath(environment, desired.OverlayFile)]); isOwn {
		return names, true
	}
	if names, found := listedVariableFiles(f[desired.OverlayFile]); found {
		return names, false
	}
	_, hasShared := f[defaultFile]
	if _, hasOwn := f[desired.EnvironmentPath(environment, defaultFile)]; hasOwn || hasShared {
		return []string{defaultFile}, false
	}
	return nil, false
}

// listedVariableFiles returns the field `environment` of a jaco.yaml, which is a name or a list of names.
func listedVariableFiles(text []byte) (names []string, found bool) {
	var one struct{ Environment string }
	if yaml.Unmarshal(text, &one) == nil && one.Environment != "" {
		return []string{one.Environment}, true
	}
	var list struct{ Environment []string }
	err := yaml.Unmarshal(text, &list)
	return list.Environment, err == nil && list.Environment != nil
}

// VariablesLine returns the line of jaco.yaml that selects the files for ${VAR}.
func VariablesLine(names []string) string {
	text, _ := yaml.Marshal(struct { // a list of strings always has an encoding
		Environment []string `yaml:"environment,flow"`
	}{names})
	return strings.TrimSpace(string(text))
}
