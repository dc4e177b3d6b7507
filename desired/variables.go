package desired

import (
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/display"
	"github.com/jaco-sh/jaco/desired/secretguess"
)

// defaultEnvironment is the optional file that supplies ${VAR} values, as in Docker Compose.
// jaco.yaml can name other files.
const defaultEnvironment = ".env"

// The variables that configure Docker Compose itself.
const (
	composePrefix       = "COMPOSE_"
	fileVariable        = "COMPOSE_FILE"
	separatorVariable   = "COMPOSE_PATH_SEPARATOR"
	profilesVariable    = "COMPOSE_PROFILES"
	projectNameVariable = "COMPOSE_PROJECT_NAME"
	envFilesVariable    = "COMPOSE_ENV_FILES"
)

// readVariables loads the values for ${VAR}. It reads the encrypted files first, so that the plain
// files can refer to their variables.
func (c *compilation) readVariables(over *overlay) {
	c.variables, c.variableOrigins = map[string]string{}, map[string]string{}
	switch {
	case over.environment != nil && over.environment.shape == list && c.legacy:
		c.overlayReport(over, over.environment).addf(over.environment.line, "environment", "a list %s", needsUpgrade)
	case over.environment != nil:
		c.readListedVariables(listOf(over.environment).items, c.overlayReport(over, over.environment))
	case c.exists(defaultEnvironment):
		if err := c.readPlainVariables(defaultEnvironment); err != nil {
			c.fileReport(defaultEnvironment).addf(0, "", "%s", readError(err))
		}
	}
	c.noteVariables()
	c.projectVariable, c.variables[projectNameVariable] = c.variables[projectNameVariable], c.name
}

// readListedVariables reads the files that `environment` in jaco.yaml lists.
func (c *compilation) readListedVariables(files []*value, rep *report) {
	var plain []*value
	for _, file := range files {
		if isEncrypted(file.text) && !c.legacy {
			c.readEncryptedVariables(file, rep)
		} else {
			plain, c.variablesFiles = append(plain, file), append(c.variablesFiles, path.Clean(file.text))
		}
	}
	for _, file := range plain {
		if !c.checkEnvInsideFolder(file.text, file.line, "environment", rep) {
			continue
		}
		if err := c.readPlainVariables(file.text); err != nil {
			rep.addf(file.line, "environment", "%s: %s", quoted(file.text), readError(err))
		}
	}
}

// readPlainVariables adds the variables of a plain file, which override those of earlier files.
func (c *compilation) readPlainVariables(name string) error {
	values, err := c.readEnv(name, envSource{before: c.variables, outer: func(string) (string, bool) { return "", false }})
	if err != nil {
		return err
	}
	if len(c.envLayers(path.Clean(name))) > 1 && !c.legacy {
		c.layeredValues[path.Clean(name)] = values
	}
	for _, variable := range slices.Sorted(maps.Keys(values)) {
		if source, encrypted := c.expander.secrets.sources[variable]; encrypted {
			c.fileReport(name).addf(0, "", "%s is also in %s; remove it from one of the two files", display.Shorten(variable, maxQuoted), c.expander.secrets.files[source.file].Path)
		}
		c.variables[variable], c.variableOrigins[variable] = values[variable], path.Clean(name)
	}
	return nil
}

// readEncryptedVariables adds a placeholder for each variable of an encrypted file.
func (c *compilation) readEncryptedVariables(named *value, rep *report) {
	file, parsed, ok := c.readEncryptedEnv(named.text, place{line: named.line, name: "environment"}, rep)
	if !ok {
		return
	}
	c.expander.secrets.addFile(file, parsed.Ciphertexts(), c.digests)
	for _, name := range parsed.Keys() {
		if strings.HasPrefix(name, composePrefix) {
			c.fileReport(named.text).addf(0, "", "%s cannot be encrypted, because it selects what is deployed; move it to a plain file", display.Shorten(name, maxQuoted))
		}
		c.variables[name] = c.expander.secrets.placeholder(secretEntry{variable: name})
	}
}

// noteVariables reports the settings of Docker Compose that JACO ignores, and the secrets in plain files.
func (c *compilation) noteVariables() {
	secrets := map[string][]string{} // by file
	for _, name := range slices.Sorted(maps.Keys(c.variableOrigins)) {
		file := c.variableOrigins[name]
		switch value := c.variables[name]; {
		case slices.Contains([]string{fileVariable, separatorVariable, profilesVariable, projectNameVariable}, name):
		case name == envFilesVariable:
			c.fileReport(file).warnf(0, "", "%s is ignored; list its files under `environment` in %s", name, OverlayFile)
		case strings.HasPrefix(name, composePrefix):
			c.fileReport(file).notef(0, "", "%s is ignored as a setting: it configures only the docker compose command",
				display.Shorten(name, maxQuoted))
		case !hasPlaceholder(value) && LooksSecret(name, value):
			secrets[file] = append(secrets[file], name)
		}
	}
	for file, names := range secrets {
		c.warnOfPlaintext(file, names, "encrypted-variables")
	}
}

// noteEnvFile reports the secrets in a plain env_file, unless noteVariables has reported them.
func (c *compilation) noteEnvFile(file string, values map[string]string) {
	var secrets []string
	for _, name := range slices.Sorted(maps.Keys(values)) {
		value := values[name]
		isReported := c.variableOrigins[name] != "" && c.variables[name] == value
		if !isReported && !hasPlaceholder(value) && LooksSecret(name, value) {
			secrets = append(secrets, name)
		}
	}
	if len(secrets) > 0 {
		c.warnOfPlaintext(file, secrets, "as-environment-variables")
	}
}

// warnOfPlaintext warns of variables in a plain file that look like secrets. It links a section of the manual.
// JACO's commands refuse to push such a file, but a user may push it with git.
func (c *compilation) warnOfPlaintext(file string, names []string, section string) {
	public := map[string]bool{}
	for _, layer := range c.envLayers(file) {
		for _, name := range secretguess.PublicVariables(string(c.envFiles[layer])) {
			public[name] = true
		}
	}
	if names = slices.DeleteFunc(names, func(name string) bool { return public[name] }); len(names) == 0 {
		return
	}
	c.fileReport(file).warnf(0, "",
		"may hold secrets in plaintext (%s); move them to an encrypted file (docs/deploy/secrets.md#%s)",
		display.Shorten(strings.Join(names, ", "), 2*maxQuoted), section)
}

// warnOfProjectName warns if the files use ${COMPOSE_PROJECT_NAME}, and Docker Compose would give it another value.
// JACO keeps its own value, because the names of existing volumes may contain it.
func (b *builder) warnOfProjectName(d *Deployment) {
	if b.expander.usedProjectName && d.Project != "" && d.Project != b.folder {
		b.rep.warnf(0, "", "${%s} is the deployment's name %s, but docker compose uses %s; write the name in place of the variable if a volume or host name depends on it",
			projectNameVariable, quoted(b.name), quoted(d.Project))
	}
}

// LooksSecret reports whether the name or the value of a variable suggests a password, token or key.
func LooksSecret(name, value string) bool { return secretguess.IsLikely(name, value) }

func isSecretName(name string) bool { return secretguess.IsSecretName(name) }

// reportUnset reports the variables without a value in a field of a compose file. The parameter template is the
// field's text before the expansion.
func (c *checker) reportUnset(v *value, path, name, template string, unset []string) {
	isMount := strings.HasPrefix(path, "services.*.volumes.") || strings.HasPrefix(path, "volumes.*.")
	for _, variable := range unset {
		c.unset[v.line] = append(c.unset[v.line], variable)
		shown := display.Shorten(variable, maxQuoted)
		leads := strings.HasPrefix(template, "$"+variable+"/") || strings.HasPrefix(template, "${"+variable+"}/")
		switch {
		case isMount && leads && !strings.HasSuffix(path, ".target") && !c.legacy:
			value := "the directory on the node"
			if variable == "PWD" {
				value = "a dot, which stands for the deployment's folder,"
			}
			c.breakf(v, name, "variable %s is not set, so the path would start at the node's root directory; set it to %s in a committed .env", shown, value)
		case isMount, isSecretName(variable), isSecretName(name):
			c.rep.warnf(v.line, name, "variable %s is not set and expands to an empty string", shown)
		default:
			c.rep.notef(v.line, name, "variable %s is not set and expands to an empty string", shown)
		}
	}
}
