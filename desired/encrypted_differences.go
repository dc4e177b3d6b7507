package desired

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/desired/sops"
)

// EncryptedDifferences returns a warning for each encrypted file that gives a container other values than
// the plain file would. A warning's Field lists the variables or keys, and no warning depends on a value in
// any other way. The function decrypt returns nil for a file that cannot be decrypted.
func (d *Deployment) EncryptedDifferences(decrypt func(*EncryptedFile) *sops.Plaintext) []Note {
	files, variables, mounted := map[string]*EncryptedFile{}, map[string]map[string]bool{}, map[string]bool{}
	for i := range d.Services {
		c := &d.Services[i].Container
		for _, source := range slices.Concat(c.SecretEnvironment, c.SecretSources) {
			path := source.File.Path
			if format, _ := sops.FormatOf(path); format != sops.Dotenv {
				continue // the values of the other formats are literal
			}
			if files[path] == nil {
				files[path], variables[path] = &source.File, map[string]bool{}
			}
			for _, name := range source.Names {
				variables[path][name] = true
			}
		}
		for _, secret := range c.Secrets {
			if format, _ := sops.FormatOf(secret.File.Path); format == sops.YAML || format == sops.JSON {
				files[secret.File.Path], mounted[secret.File.Path] = &secret.File, true
			}
		}
	}
	var notes []Note
	for _, path := range slices.Sorted(maps.Keys(files)) {
		plain := decrypt(files[path])
		if plain == nil {
			continue
		}
		var names []string
		message := "the container gets another value than from a plain env file, because comments, $, escapes, spaces and CRLF line ends are read differently; " +
			"in `sops edit`, write the intended value in single quotes with nothing around them, " +
			`or move it to a *.sops.yaml file if it contains ', \n or a line break (docs/reference/sops.md#quote-values)`
		if mounted[path] {
			names = plain.Reformatted(isSecretName)
			message = "sops reformats numbers and dates, so the mounted value may differ from the plain file; in `sops edit`, write the intended value in quotes, " +
				"or encrypt the plain file as *.sops.txt, which keeps every byte"
		} else {
			names = slices.DeleteFunc(differingVariables(plain), func(name string) bool { return !variables[path][name] })
		}
		if len(names) > 0 {
			notes = append(notes, Note{File: sanitize(path), Field: sanitize(strings.Join(names, ", ")), Message: message, Warning: true})
		}
	}
	return notes
}

// differingVariables returns the variables of a dotenv file that would have another value if the
// decrypted text were a plain env file.
func differingVariables(plain *sops.Plaintext) (names []string) {
	values, err := plain.Variables()
	if err != nil {
		return nil // the replica reports the error
	}
	data, _ := plain.Bytes() // fails only if Variables does
	for text := string(data); text != ""; {
		name, _, _ := strings.Cut(text, "=")
		value, length, ok := parseFirstVariable(text, name)
		if !ok || value != values[name] {
			names = append(names, name)
		}
		// Skip the further lines of a quoted value. Their "names" are parts of that value.
		last := max(length, 1) - 1
		text = text[last+lineLength(text[last:]):]
	}
	return names
}

// parseFirstVariable parses the first statement of a plain env file, with no other variables set. It
// returns the named variable's value and the statement's length.
func parseFirstVariable(text, name string) (value string, length int, ok bool) {
	p := &envParser{
		rest: text, rep: newReport(""), expander: &expander{}, values: map[string]string{},
		envSource: envSource{outer: func(string) (string, bool) { return "", false }},
	}
	p.next()
	value, ok = p.values[name]
	return value, len(text) - len(p.rest), ok
}

// unquotedValue matches the values that need no quotes in an env file.
var unquotedValue = regexp.MustCompile(`^[\w./:@,+=%-]*$`)

// QuoteEncryptedValue returns the text to store for a variable in a *.sops.env file. The text has the
// same meaning in the decrypted file, and survives `sops edit`. ok is false if no such text exists.
func QuoteEncryptedValue(name, value string) (text string, ok bool) {
	if !sops.SurvivesEdit(sops.Dotenv, name, value) {
		return "", false
	}
	if unquotedValue.MatchString(value) {
		return value, true
	}
	for _, quote := range []string{`'`, `"`} {
		text = quote + value + quote
		if parsed, _, ok := parseFirstVariable(name+"="+strings.ReplaceAll(text, "\n", `\n`), name); ok && parsed == value {
			return text, true
		}
	}
	return "", false
}
