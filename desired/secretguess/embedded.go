package secretguess

import "regexp"

// This file finds the secrets that are a part of a value, or of a line of code.

var (
	// embeddedSecrets match a secret inside a value or a command as their group.
	embeddedSecrets = []*regexp.Regexp{
		regexp.MustCompile(`(?i)(?:passw(?:or)?d|pwd)=["']?([^\s"'&;$<{%/` + "`" + `][^\s"'&;]*)`), // a connection string
		regexp.MustCompile(`://[\w.-]+:([A-Za-z+][\w+/=-]*)@`),                                     // a password in Base64
		regexp.MustCompile(`\bcurl (?:.* )?(?:-u|--user) +["']?[\w.@-]+:([^\s"'$][^\s"']*)`),
		regexp.MustCompile(`\b((?:[sr]k_live_|gh[ps]_|github_pat_|glpat-|xox[bp]-)[\w-]{8,})`),
	}

	// codeAssignments match a name and a literal value as their groups.
	codeAssignments = []*regexp.Regexp{
		regexp.MustCompile(`^\s*(?:\$|const )?(\w+) += *['"]([^'"]+)['"];?\s*$`),
		regexp.MustCompile(`^\s*define\( *['"](\w+)['"], *['"]([^'"]+)['"]`),
		regexp.MustCompile(`^\s*['"](\w+)['"] *=> *['"]([^'"\s]+)['"]`),
		regexp.MustCompile(`\b(PASSWORD) +'([^']+)'`),
	}

	// passwordStatement matches the password in a statement of MySQL or Redis as its group.
	passwordStatement = regexp.MustCompile(`(?:\bIDENTIFIED BY +'|^\s*(?:requirepass|masterauth) +"?)([^\s'"]+)`)
)

// findEmbedded returns the secrets inside a value.
func findEmbedded(name, value string) (found []Literal) {
	for _, pattern := range embeddedSecrets {
		for _, m := range pattern.FindAllStringSubmatch(value[:min(len(value), maxValue)], -1) {
			if !isOrdinary(m[1]) {
				found = append(found, Literal{Name: name, Value: m[1]})
			}
		}
	}
	return found
}

// findInCode returns the secret in a line of a program, of an SQL script or of a server's configuration.
func findInCode(line string) []Literal {
	if len(line) > maxValue {
		return nil
	}
	for _, pattern := range codeAssignments {
		if m := pattern.FindStringSubmatch(line); m != nil {
			return findInValue(m[1], m[2])
		}
	}
	if m := passwordStatement.FindStringSubmatch(line); m != nil {
		return findInValue("password", m[1])
	}
	return nil
}
