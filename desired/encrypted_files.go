package desired

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"

	"github.com/jaco-sh/jaco/cluster/display"
	"github.com/jaco-sh/jaco/desired/sops"
)

// readEncrypted reads and parses a SOPS file in the deployment's folder. The parameter at locates
// the field that refers to the file. A file that is not actually encrypted is refused.
func (c *compilation) readEncrypted(name string, at place, rep *report) (EncryptedFile, *sops.File, bool) {
	none := EncryptedFile{}
	if !c.checkInsideFolder(name, at.line, at.name, rep) {
		return none, nil, false
	}
	name = path.Clean(name)
	file, layer := EncryptedFile{Path: c.repositoryPath(name)}, c.fsys.resolve(name)
	if layer != name {
		file.SharedPath = path.Join(c.prefix, name)
	}
	if !isEncrypted(name) {
		rep.addf(at.line, at.name, "%s", refused(notPlanned,
			quoted(name)+" is not named like an encrypted file: rename it to *.sops.env, *.sops.yaml, *.sops.json or *.sops.txt, "+
				"and encrypt it (docs/deploy/secrets.md)"))
		return none, nil, false
	}
	data, known := c.envFiles[layer]
	if !known {
		var err error
		if data, err = readFile(c.fsys, name); err != nil {
			problem := readError(err)
			missing := path.Join(c.prefix, name)
			if errors.Is(err, fs.ErrNotExist) && c.environmentName != "" {
				missing = path.Join(c.prefix, EnvironmentPath(c.environmentName, name))
				problem += "; create " + sanitize(missing) + " with `jaco bootstrap secret`"
				if c.preview != nil {
					problem += " (env/@previews/ selects all previews)"
				}
			}
			rep.addf(at.line, at.name, "%s: %s", quoted(name), problem)
			if errors.Is(err, fs.ErrNotExist) {
				(*rep.problems)[len(*rep.problems)-1].MissingSecret = missing
			}
			return none, nil, false
		}
		c.envFiles[layer] = data
	}
	if err := c.expander.spend(len(data)); err != nil { // the file counts each time it is used
		c.fileReport(name).addf(0, "", "%s", err)
		return none, nil, false
	}
	_, checked := c.encrypted[layer]
	parsed, err := c.parseEncrypted(layer, data)
	switch {
	case errors.Is(err, sops.ErrNotEncrypted):
		c.fileReport(name).addf(0, "",
			"%s, so anyone with access to the repository can read it: %s; if you have committed it, change its secrets, because the plaintext stays in the history",
			err, encryptAdvice(file.Path))
		return none, nil, false
	case err != nil:
		c.fileReport(name).addf(0, "", "%s", err)
		return none, nil, false
	}
	if !checked {
		if warning := UnencryptedWarning(parsed); warning != "" {
			c.fileReport(name).warnf(0, "", "%s", warning)
		}
	}
	file.Data = string(data)
	return file, parsed, true
}

// UnencryptedWarning returns a warning that names the values of a SOPS file that are in plaintext, or "".
func UnencryptedWarning(file *sops.File) string {
	paths, setting := file.Unencrypted()
	if len(paths) == 0 {
		return ""
	}
	remedy := "remove " + setting + " from .sops.yaml, and run `sops decrypt --in-place` and `sops encrypt --in-place` on the file"
	if setting == "unencrypted_suffix" {
		remedy = "remove the suffix from their names with `sops edit`"
	}
	return sanitize(fmt.Sprintf("has values that are not encrypted (%s), because of the SOPS setting %s; %s; then change those secrets, which stay in the git history",
		display.Shorten(strings.Join(paths, ", "), 2*maxQuoted), setting, remedy))
}

// parsedSecret is the result of sops.Parse.
type parsedSecret struct {
	file *sops.File
	err  error
}

// parseEncrypted parses a SOPS file, or returns the result of an earlier call.
func (c *compilation) parseEncrypted(layer string, data []byte) (*sops.File, error) {
	parsed, known := c.encrypted[layer]
	if !known {
		if !c.budget.spend(len(data), parseCost) {
			return nil, errOverBudget
		}
		parsed.file, parsed.err = sops.Parse(layer, data)
		c.encrypted[layer] = parsed
	}
	return parsed.file, parsed.err
}

// encryptAdvice describes how to encrypt a file of the deployment.
func encryptAdvice(file string) string {
	command := "jaco bootstrap secret " + file
	if format, _ := sops.FormatOf(file); format != sops.Binary {
		return "delete the file, and set each variable with `" + command + " NAME`, or encrypt it with sops (docs/reference/sops.md)"
	}
	return "run `" + command + " < " + file + "`"
}

// readEncryptedEnv is like readEncrypted for a file of variables. SOPS does not encrypt their names, so no
// decryption key is needed.
func (c *compilation) readEncryptedEnv(name string, at place, rep *report) (EncryptedFile, *sops.File, bool) {
	file, parsed, ok := c.readEncrypted(name, at, rep)
	if name = path.Clean(name); !ok {
		return file, nil, false
	}
	switch format := parsed.Format(); {
	case format == sops.Binary:
		rep.addf(at.line, at.name, "%s holds a single value: a file of variables must be named *.sops.env, *.sops.yaml or *.sops.json", quoted(name))
		return file, nil, false
	case format != sops.Dotenv && c.legacy:
		rep.addf(at.line, at.name, "%s: YAML or JSON as a file of variables %s", quoted(name), needsUpgrade)
		return file, nil, false
	case format != sops.Dotenv:
		for _, key := range parsed.NonStringKeys() {
			c.fileReport(name).addf(0, "", "the value of %s is not a string; in `sops edit`, write the intended value in quotes", quoted(key))
		}
	}
	names := parsed.Keys()
	if !c.budget.spend(len(names), itemCost) {
		return file, nil, false
	}
	c.fileReport(name).checkLimit(variablesLimit, 0, len(names))
	if len(names) > MaxEntries {
		c.fileReport(name).addf(0, "", "more than the limit of %d variables in one file", MaxEntries)
		return file, nil, false
	}
	for _, key := range names {
		if !variableName.MatchString(key) {
			c.fileReport(name).addf(0, "", "%s", invalidNameMessage(key))
		}
	}
	return file, parsed, true
}

// invalidNameMessage describes a key that is not a variable name. SOPS takes all text before the first = of
// a line as the key, so the key may be a part of a multi-line value, which must not be printed.
func invalidNameMessage(key string) string {
	if variableName.MatchString(strings.TrimSpace(strings.TrimPrefix(strings.TrimSpace(key), "export "))) {
		return quoted(key) + " is not a valid variable name; in `sops edit`, write NAME=value without `export` and spaces"
	}
	return "a line does not start with a valid variable name; in `sops edit`, write each variable as NAME=value on one line, " +
		"and move values of several lines to a *.sops.yaml file"
}

// IsVariableName reports whether an encrypted file may use a name for a variable.
func IsVariableName(name string) bool { return variableName.MatchString(name) }
