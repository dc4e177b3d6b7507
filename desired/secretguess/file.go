package secretguess

import (
	"path"
	"regexp"
	"slices"
	"strings"
)

// This file finds the secrets that are written in a file.

// PublicMark in a comment declares that a value is no secret. The comment is in the value's line, or directly above it.
const PublicMark = "jaco:public"

// Literal is a value in a file that looks like a secret.
type Literal struct {
	Line     int    // 1-based
	Name     string // of the variable or field; "" if the value has no name
	Value    string
	IsPublic bool // the value has PublicMark
}

var (
	// variableLine matches a line of an env file or a shell script, also in a comment.
	variableLine = regexp.MustCompile(`^[\s#-]*(?:export +)?([A-Za-z_][\w.-]*)=(.*)$`)
	// settingLine also matches the other forms of env files, and a line of an INI or TOML file.
	settingLine  = regexp.MustCompile(`^\s*(?:export +)?([A-Za-z_][\w.-]*) *(?:=|: )(.*)$`)
	settingsFile = regexp.MustCompile(`(?i)env|\.(ini|conf|cfg|cnf|toml|properties|txt|ya?ml)$`)

	withDefault = regexp.MustCompile(`\$\{(\w+):?-([^${}]+)\}`)
	// reference matches a text that Compose, a shell or a template engine replaces, and a placeholder such as <token>.
	reference = regexp.MustCompile(`\$+(?:\{[^}]*\}+|\([^)]*\)|[A-Za-z_]\w*)|\{\{.*?\}\}|<[\w -]+>`)
	// startsWithReference also matches a command in backquotes, and an argument of a script.
	startsWithReference = regexp.MustCompile("^(?:\\$+(?:[{(A-Za-z_]|[0-9]$)|`|\\{\\{|<[\\w -]+>$)")
	// location matches a path, and an address without a path or a login.
	location = regexp.MustCompile(`^(?:(?:file:/*|\.{0,2})(?:(?:/[a-z0-9_.-]+)+|/[\w/.-]+\.\w+)|\w+://[\w.:-]+)/?$`)
	// harmless matches a ciphertext, a public key and a certificate. It also matches a private key in PEM format.
	harmless = regexp.MustCompile(`^(?:ENC\[|-----BEGIN |ssh-(?:ed25519|rsa) |age1)`)
	// aboutSecret matches the name of a setting that only describes a secret.
	aboutSecret = regexp.MustCompile(`(?i)[_.-](tag|version|image|port|host|user|username|header|method|algorithm|` +
		`encryption|provider|seconds|minutes|hours|days|rounds|size|subject|template|expires?|expires_in|expiration|` +
		`issuer|audience|email|prefix)$|(session_cookie|(cache|sort|partition|routing)_key)$`)
)

// FindInFile returns the values of a file that look like secrets. The name of the file selects its syntax.
func FindInFile(name, text string) []Literal {
	if strings.Contains(text, "\x00") {
		return nil
	}
	lines := strings.Split(text, "\n")
	found, isYAML := findInYAML(name, text)
	assignment := variableLine
	if !isYAML && settingsFile.MatchString(path.Base(name)) {
		assignment = settingLine
	}
	for i, line := range lines {
		var inLine []Literal
		switch {
		case isComment(line):
			inLine = findInLine(line, variableLine)
		case !isYAML:
			inLine = findInLine(line, assignment)
		}
		for _, l := range inLine {
			l.Line = i + 1
			if strings.Contains(line, "-----BEGIN ") { // all private keys have the same first line
				l.Value = strings.Join(lines[i:min(i+pemLines, len(lines))], "\n")
			}
			found = append(found, l)
		}
	}
	for i := range found {
		found[i].IsPublic = isMarked(lines, found[i].Line-1)
	}
	slices.SortStableFunc(found, func(a, b Literal) int { return a.Line - b.Line })
	return found
}

// pemLines is the number of lines that tell one private key from another.
const pemLines = 5

// PublicVariables returns the variables of an env file that have PublicMark.
func PublicVariables(text string) (names []string) {
	if !strings.Contains(text, PublicMark) {
		return nil
	}
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		if end := strings.IndexAny(line, "=:"); end > 0 && isMarked(lines, i) {
			names = append(names, strings.TrimPrefix(strings.TrimSpace(line[:end]), "export "))
		}
	}
	return names
}

func isComment(line string) bool { return strings.HasPrefix(strings.TrimSpace(line), "#") }

// isMarked reports whether PublicMark applies to the line with the given index.
func isMarked(lines []string, at int) bool {
	if at >= len(lines) { // YAML knows more line breaks than \n
		return false
	}
	isMarkedAbove := at > 0 && isComment(lines[at-1]) && strings.Contains(lines[at-1], PublicMark)
	return isMarkedAbove || strings.Contains(lines[at], PublicMark)
}

// findInLine checks a line as an assignment if it matches the pattern, and otherwise as a text.
func findInLine(line string, assignment *regexp.Regexp) []Literal {
	m := assignment.FindStringSubmatch(line[:min(len(line), maxValue)])
	if m == nil {
		if found := findInCode(line); found != nil {
			return found
		}
		return findInValue("", strings.TrimSpace(line))
	}
	value := strings.TrimSpace(line[len(m[0])-len(m[2]):])
	if rest, isQuoted := strings.CutPrefix(value, "'$"); isQuoted && !strings.ContainsAny(rest, "{(") {
		value = "'" + rest // single quotes prevent the expansion
	}
	if value != "" && (value[0] == '"' || value[0] == '\'') {
		value, _, _ = strings.Cut(value[1:], value[:1])
	} else {
		value, _, _ = strings.Cut(value, " #")
	}
	return findInValue(m[1], strings.TrimSpace(value))
}

// findInValue checks a value, and the defaults of the variables in it. The name may be empty.
func findInValue(name, value string) (found []Literal) {
	if len(value) > maxValue {
		if IsLikely(name, value) {
			return []Literal{{Name: name, Value: value}}
		}
		return nil
	}
	for _, m := range withDefault.FindAllStringSubmatch(value, -1) {
		if isLiteralSecret(m[1], m[2]) {
			found = append(found, Literal{Name: m[1], Value: m[2]})
		}
	}
	value = withDefault.ReplaceAllString(value, "$2")
	if len(found) == 0 && isLiteralSecret(name, value) {
		return []Literal{{Name: name, Value: value}}
	}
	if len(found) == 0 && name != "" {
		return findEmbedded(name, value)
	}
	return found
}

// isLiteralSecret reports whether a value has a secret itself, and does not only refer to a secret.
func isLiteralSecret(name, value string) bool {
	literal := reference.ReplaceAllString(value, "")
	if hasCredential(literal) {
		return true
	}
	isReference := startsWithReference.MatchString(value) || strings.Contains(value, "${")
	if name == "" || isReference || aboutSecret.MatchString(name) {
		return false
	}
	if location.MatchString(value) || harmless.MatchString(value) || isOrdinary(value) {
		return false
	}
	isWebhook := strings.Contains(strings.ToLower(name), "webhook") && hasKeyInURL(value)
	isAuthorization := strings.EqualFold(name, "authorization") && literal == value
	if isWebhook || isAuthorization {
		return true
	}
	return IsSecretName(name) || isLogin(name, literal)
}
