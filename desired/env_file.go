package desired

import (
	"bytes"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"unicode"

	"github.com/jaco-sh/jaco/cluster/display"
	"github.com/jaco-sh/jaco/desired/yamlhint"
)

// rawFormat is the env_file format in which values are literal.
const rawFormat = "raw"

// envSource holds the options for parsing an env file.
type envSource struct {
	raw    bool              // the file is in rawFormat
	outer  lookup            // variables that take precedence over the file's own earlier lines
	before map[string]string // variables from the service's earlier env files; lowest precedence
	// overrides holds the variables of an environment's file while the shared file is parsed. They take
	// precedence over the file's own lines, except in a line such as A=${A}x.
	overrides map[string]string
}

// parseEnv parses an env file in Compose's format: NAME=value lines with quotes, escapes, comments
// and `export`. Variables are expanded everywhere except in single quotes.
//
// It replaces compose-go's parser, which recurses once per comment and can exhaust memory on
// variables that refer to each other (A=$B$B, repeated thirty times). A test checks that the two
// parsers agree on other input.
func parseEnv(data []byte, rep *report, x *expander, from envSource) map[string]string {
	if rep.refusesHiddenText(data) {
		return map[string]string{}
	}
	p := &envParser{
		rest: envText(data), line: 1,
		rep: rep, expander: x, envSource: from, values: map[string]string{},
	}
	before := len(*rep.problems)
	p.parse()
	if len(*rep.problems) > before {
		return p.values
	}
	rep.checkLimit(variablesLimit, 0, len(p.values))
	for _, key := range []string{"sops_mac", "sops_version"} {
		if _, ok := p.values[key]; ok {
			rep.addf(0, "", "encrypted with SOPS, but would be read as a plain env file: name it *.sops.env, and list it under env_file, or under `environment` in jaco.yaml")
			break
		}
	}
	return p.values
}

// ReadEnvFile adds the variables of an env file to values, with the parser that reads the files of a deployment.
// The format is that of env_file: "" or "raw". References are resolved with find, then with values. The error may
// quote a part of a value.
func ReadEnvFile(data []byte, format string, values map[string]string, find func(string) (string, bool)) error {
	if format != "" && format != rawFormat {
		return fmt.Errorf("unsupported env_file format %s", format)
	}
	p := &envParser{
		rest: string(yamlhint.UTF8(data)), line: 1, rep: newReport(""), expander: &expander{},
		envSource: envSource{raw: format == rawFormat, outer: find, before: values}, values: map[string]string{},
	}
	p.parse()
	if problems := *p.rep.problems; len(problems) > 0 {
		return fmt.Errorf("line %d: %s", problems[0].Line, problems[0].Message)
	}
	maps.Copy(values, p.values)
	return nil
}

// envText decodes an env file. It handles UTF-8 and UTF-16 byte order marks, and classic Mac OS
// line endings.
func envText(data []byte) string {
	text := string(yamlhint.UTF8(data))
	if !strings.Contains(text, "\n") {
		text = strings.ReplaceAll(text, "\r", "\n")
	}
	return text
}

// withoutComments replaces comment lines with empty lines.
func withoutComments(data []byte) []byte {
	var out []byte
	for line := range bytes.Lines(data) {
		if bytes.HasPrefix(bytes.TrimSpace(line), []byte("#")) {
			line = []byte("\n")
		}
		out = append(out, line...)
	}
	return out
}

type envParser struct {
	rest     string
	line     int // line number of the first unparsed byte
	rep      *report
	expander *expander
	envSource
	values map[string]string
}

// parse parses statements up to the end of the text, or up to the first problem.
func (p *envParser) parse() {
	next := p.next
	if p.raw {
		next = p.nextRaw
	}
	for next() {
	}
}

func (p *envParser) consume(n int) string {
	taken := p.rest[:n]
	p.line += strings.Count(taken, "\n")
	p.rest = p.rest[n:]
	return taken
}

func (p *envParser) fail(format string, args ...any) bool {
	p.rep.addf(p.line, "", format, args...)
	return false
}

// next parses one statement and reports whether parsing should continue.
func (p *envParser) next() bool {
	p.consume(len(p.rest) - len(strings.TrimLeftFunc(p.rest, unicode.IsSpace)))
	if p.rest == "" {
		return false
	}
	if p.rest[0] == '#' {
		p.consume(lineLength(p.rest))
		return true
	}
	p.skipExport()
	key, separator, ok := p.key()
	if !ok {
		return false
	}
	if separator != '=' && separator != ':' {
		// A name without a value is looked up with p.outer, and is skipped if it is not set there.
		if v, ok := p.outer(key); ok {
			p.values[key] = v
		}
		return true
	}
	p.consume(len(p.rest) - len(strings.TrimLeftFunc(p.rest, isBlank)))
	if len(p.values) >= MaxEntries {
		return p.fail("more than the limit of %d variables in one file", MaxEntries)
	}
	line := p.line
	v, ok := p.value(key)
	if !ok {
		return false
	}
	if p.expander.secrets.hasNUL(v) {
		p.line = line
		return p.fail("%s: a value cannot contain a NUL character", quoted(key))
	}
	p.values[key] = v
	return true
}

// nextRaw parses one line of a file in rawFormat, and reports whether parsing should continue. As
// in `docker run --env-file`, values are literal.
func (p *envParser) nextRaw() bool {
	if p.rest == "" {
		return false
	}
	line := p.line
	text := strings.TrimSuffix(strings.TrimSuffix(p.consume(lineLength(p.rest)), "\n"), "\r")
	text = strings.TrimLeftFunc(text, unicode.IsSpace)
	if text == "" || text[0] == '#' {
		return true
	}
	name, v, isSet := strings.Cut(text, "=")
	p.line = line // report problems on this line
	switch {
	case name == "":
		return p.fail("a variable name is missing")
	case strings.ContainsFunc(name, unicode.IsSpace):
		return p.fail("a variable name cannot contain a space")
	case strings.ContainsRune(v, 0):
		return p.fail("%s: a value cannot contain a NUL character", quoted(name))
	case len(p.values) >= MaxEntries:
		return p.fail("more than the limit of %d variables in one file", MaxEntries)
	}
	if !isSet {
		v, isSet = p.outer(name)
	}
	if err := p.expander.spend(len(v)); err != nil {
		return p.fail("%s", err)
	}
	if isSet {
		p.values[name] = v
	}
	p.line = line + 1
	return true
}

func (p *envParser) skipExport() {
	after, ok := strings.CutPrefix(p.rest, "export")
	if !ok || after == "" || !unicode.IsSpace(rune(after[0])) {
		return
	}
	trimmed := strings.TrimLeftFunc(after, isBlank)
	p.consume(len(p.rest) - len(trimmed))
}

// key parses a name and the separator after it: '=', ':', a newline, or 0 at the end of the file.
func (p *envParser) key() (key string, separator rune, ok bool) {
	end := len(p.rest)
	for i, r := range p.rest {
		if r == '=' || r == ':' || r == '\n' {
			end, separator = i, r
			break
		}
		if !isBlank(r) && !strings.ContainsRune("_.-[]", r) && !unicode.IsLetter(r) && !unicode.IsNumber(r) {
			return "", 0, p.fail("unexpected character %q in a variable name", r)
		}
	}
	key = strings.TrimRightFunc(p.rest[:end], unicode.IsSpace)
	if strings.ContainsFunc(key, unicode.IsSpace) {
		return "", 0, p.fail("a variable name cannot contain a space")
	}
	if key == "" {
		return "", 0, p.fail("a variable name is missing")
	}
	if separator != 0 {
		end++
	}
	p.consume(end)
	return key, separator, true
}

// value parses the value after the separator.
func (p *envParser) value(key string) (string, bool) {
	if p.rest == "" || p.rest[0] != '"' && p.rest[0] != '\'' {
		line := p.line
		text := strings.TrimSuffix(p.consume(lineLength(p.rest)), "\n")
		text, _, _ = strings.Cut(text, " #")
		return p.expand(line, key, strings.TrimRightFunc(text, unicode.IsSpace))
	}
	line, quote := p.line, p.rest[0]
	text, length, ok := unquote(p.rest, quote)
	if !ok {
		return "", p.fail("a quoted value is not closed")
	}
	p.consume(length)
	if quote == '\'' {
		if err := p.expander.spend(len(text)); err != nil {
			return "", p.fail("%s", err)
		}
		return text, true
	}
	return p.expand(line, key, unescape(text))
}

func (p *envParser) expand(line int, key, text string) (string, bool) {
	v, unset, err := p.expander.expand(text, func(name string) (string, bool) {
		if v, ok := p.outer(name); ok {
			return v, true
		}
		if v, ok := p.overrides[name]; ok && name != key {
			return v, true
		}
		if v, ok := p.values[name]; ok {
			return v, true
		}
		v, ok := p.before[name]
		return v, ok
	})
	if err != nil {
		p.line = line
		return "", p.fail("%s", err)
	}
	for _, name := range unset {
		note := p.rep.notef
		if isSecretName(key) || isSecretName(name) {
			note = p.rep.warnf
		}
		note(line, "", "variable %s is not set and expands to an empty string; for a literal $ write $$, or put the value in single quotes",
			display.Shorten(name, maxQuoted))
	}
	return v, true
}

// unquote parses the quoted string at the start of s. It returns the content, and the length
// including the quotes. Backslashes are kept, except before the quote character.
func unquote(s string, quote byte) (text string, length int, ok bool) {
	var b strings.Builder
	for i := 1; i < len(s); i++ {
		switch {
		case s[i] == quote:
			return b.String(), i + 1, true
		case s[i] == '\\' && i+1 < len(s):
			i++
			if s[i] != quote {
				b.WriteByte('\\')
			}
		}
		b.WriteByte(s[i])
	}
	return "", 0, false
}

// unescape replaces the escape sequences in a double-quoted value. An escaped $ becomes $$, which
// variable expansion later turns into a literal $.
func unescape(s string) string {
	var b strings.Builder
	for s != "" {
		before, after, found := strings.Cut(s, `\`)
		b.WriteString(before)
		if !found {
			break
		}
		s = after
		n := 0
		switch {
		case s == "" || strings.IndexByte(`abcfnrtv$"\0`, s[0]) < 0:
			b.WriteByte('\\')
			continue
		case s[0] == '$':
			b.WriteString("$$")
			s = s[1:]
			continue
		case s[0] == '0':
			// Compose writes an octal escape as \0123, and Go as \123.
			for s = s[1:]; n < len(s) && n < 3 && s[n] >= '0' && s[n] <= '9'; {
				n++
			}
		default:
			n = 1
		}
		escape := `\` + s[:n]
		s = s[n:]
		if r, _, _, err := strconv.UnquoteChar(escape, '"'); err == nil {
			escape = string(r)
		}
		b.WriteString(escape)
	}
	return b.String()
}

// lineLength returns the length of the first line, including its newline.
func lineLength(s string) int {
	if i := strings.IndexByte(s, '\n'); i >= 0 {
		return i + 1
	}
	return len(s)
}

// isBlank reports whether r is white space other than a newline.
func isBlank(r rune) bool {
	return r != '\n' && (r == ' ' || r == '\t' || r == '\v' || r == '\f' || r == '\r' || r == 0x85 || r == 0xA0)
}

// envNameError returns an error if name is not a valid environment variable name.
func envNameError(name string) error {
	if name == "" || strings.ContainsAny(name, "=\x00") {
		return fmt.Errorf("a variable name must not be empty or contain = or NUL")
	}
	return nil
}
