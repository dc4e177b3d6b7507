package desired

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// SecretText is a value that contains encrypted variables, such as postgres://shop:${DB_PASSWORD}@db.
// The plain variables are already replaced. Only the replica's node can resolve the rest.
type SecretText []SecretPart

// SecretPart is literal text, an encrypted variable, or a test such as ${A:-word} whose result depends on
// whether an encrypted variable is empty.
type SecretPart struct {
	Text string `json:",omitempty"`

	Variable string `json:",omitempty"`
	// Digest changes with the variable's value; see secretDigests.
	Digest string `json:",omitempty"`

	Operator string     `json:",omitempty"` // ":-", ":+" or ":?"
	Tested   SecretText `json:",omitempty"`
	Word     SecretText `json:",omitempty"`
}

// Resolve returns the text with the given values of the encrypted variables. A value is never expanded
// again, and an error never contains a value.
func (t SecretText) Resolve(values map[string]string) (string, error) {
	var out strings.Builder
	for i := range t {
		text, err := t[i].resolve(values)
		if err != nil {
			return "", err
		}
		out.WriteString(text)
	}
	return out.String(), nil
}

func (p *SecretPart) resolve(values map[string]string) (string, error) {
	if p.Variable != "" {
		value, found := values[p.Variable]
		if !found {
			return "", fmt.Errorf("the encrypted variable %s is missing", p.Variable)
		}
		return value, nil
	}
	if p.Operator == "" {
		return p.Text, nil
	}
	tested, err := p.Tested.Resolve(values)
	switch empty := tested == ""; {
	case err != nil:
		return "", err
	case empty && p.Operator == ":?":
		return "", fmt.Errorf("%s is required, but its encrypted value is empty", p.Tested)
	case empty && p.Operator == ":-", !empty && p.Operator == ":+":
		return p.Word.Resolve(values)
	}
	return tested, nil
}

// String returns the text in the syntax of a compose file.
func (t SecretText) String() string {
	var out strings.Builder
	for _, p := range t {
		switch {
		case p.Variable != "":
			out.WriteString("${" + p.Variable + "}")
		case p.Operator != "":
			out.WriteString("${" + strings.Join(p.Tested.variables(), "") + p.Operator + p.Word.String() + "}")
		default:
			out.WriteString(strings.ReplaceAll(p.Text, "$", "$$"))
		}
	}
	return out.String()
}

// variables returns the names of the encrypted variables in the text. A name may appear more than once.
func (t SecretText) variables() (names []string) {
	for _, p := range t {
		if p.Variable != "" {
			names = append(names, p.Variable)
		}
		names = append(append(names, p.Tested.variables()...), p.Word.variables()...)
	}
	return names
}

func secretPartFields(p *SecretPart) (f encodedFields) {
	f.text("text", p.Text)
	f.text("variable", p.Variable)
	f.text("digest", p.Digest)
	f.text("operator", p.Operator)
	f.groups("tested", each(p.Tested, secretPartFields))
	f.groups("word", each(p.Word, secretPartFields))
	return f
}

func secretTextFields(t *SecretText) (f encodedFields) {
	f.groups("parts", each(*t, secretPartFields))
	return f
}

// encodedSecretTexts returns the canonical encoding of each text.
func encodedSecretTexts(texts map[string]SecretText) map[string]string {
	out := map[string]string{}
	for name, text := range texts {
		out[name] = string(secretTextFields(&text).encode())
	}
	return out
}

// While the files are merged, an encrypted variable is a placeholder in an ordinary string: its index in
// secretTable.entries, between two NUL characters. No other value may contain a NUL character.
const placeholderMark = "\x00"

// hasPlaceholder reports whether an expanded value contains an encrypted variable.
func hasPlaceholder(text string) bool { return strings.Contains(text, placeholderMark) }

// secretTable holds the encrypted variables of a deployment, and the meaning of each placeholder.
type secretTable struct {
	files   []EncryptedFile
	sources map[string]secretSource // by variable
	entries []secretEntry
	indexes map[secretEntry]int
}

// secretSource locates an encrypted variable.
type secretSource struct {
	file   int // index in secretTable.files
	digest string
	size   int // of the ciphertext, which is longer than the value
}

// secretEntry is a SecretPart whose nested texts are still strings with placeholders.
type secretEntry struct{ variable, operator, tested, word string }

// addFile adds the variables of an encrypted file, which override those of earlier files.
func (s *secretTable) addFile(file EncryptedFile, ciphertexts map[string]string, digests secretDigests) {
	if s.sources == nil {
		s.sources, s.indexes = map[string]secretSource{}, map[secretEntry]int{}
	}
	for name, text := range ciphertexts {
		digest := digests.ofVariable(encryptedVariable{name, text})
		s.sources[name] = secretSource{file: len(s.files), digest: digest, size: len(text)}
	}
	s.files = append(s.files, file)
}

func (s *secretTable) placeholder(e secretEntry) string {
	i, known := s.indexes[e]
	if !known {
		i = len(s.entries)
		s.entries, s.indexes[e] = append(s.entries, e), i
	}
	return placeholderMark + strconv.Itoa(i) + placeholderMark
}

// split separates a value into its literal texts and the placeholders between them. It reports false if
// the value has a NUL character that is not part of a placeholder.
func (s *secretTable) split(value string) (texts []string, entries []secretEntry, ok bool) {
	for i, piece := range strings.Split(value, placeholderMark) {
		if i%2 == 0 {
			texts = append(texts, piece)
			continue
		}
		n, err := strconv.Atoi(piece)
		if err != nil || n < 0 || n >= len(s.entries) {
			return nil, nil, false
		}
		entries = append(entries, s.entries[n])
	}
	return texts, entries, len(texts) > len(entries)
}

// hasNUL reports whether a value has a NUL character outside of placeholders.
func (s *secretTable) hasNUL(value string) bool {
	if !hasPlaceholder(value) {
		return false
	}
	_, _, ok := s.split(value)
	return !ok
}

// mayBeEmpty reports whether a value consists only of placeholders.
func (s *secretTable) mayBeEmpty(value string) bool {
	if !strings.HasPrefix(value, placeholderMark) {
		return false
	}
	texts, _, ok := s.split(value)
	return ok && strings.Join(texts, "") == ""
}

// filesOf returns the files that supply the given variables.
func (s *secretTable) filesOf(variables []string) (files []SecretEnvironment) {
	names := map[int][]string{}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(variables))) {
		names[s.sources[name].file] = append(names[s.sources[name].file], name)
	}
	for _, i := range slices.Sorted(maps.Keys(names)) {
		files = append(files, SecretEnvironment{File: s.files[i], Names: names[i]})
	}
	return files
}

// secretText converts a value with placeholders. The resolved size counts toward MaxExpandedBytes.
func (x *expander) secretText(value string, depth int) (text SecretText, err error) {
	texts, entries, ok := x.secrets.split(value)
	if !ok || depth > MaxReferenceDepth {
		return nil, fmt.Errorf("encrypted variables nested deeper than the limit of %d", MaxReferenceDepth)
	}
	for i, literal := range texts {
		if literal != "" {
			text = append(text, SecretPart{Text: literal})
		}
		if err := x.spend(len(literal)); err != nil || i == len(entries) {
			return text, err
		}
		e, source := entries[i], x.secrets.sources[entries[i].variable]
		part := SecretPart{Variable: e.variable, Digest: source.digest, Operator: e.operator}
		if err := x.spend(variableCost + source.size); err != nil {
			return nil, err
		}
		if part.Tested, err = x.secretText(e.tested, depth+1); err != nil {
			return nil, err
		}
		if part.Word, err = x.secretText(e.word, depth+1); err != nil {
			return nil, err
		}
		text = append(text, part)
	}
	return text, nil
}

// display returns a value with its placeholders in the syntax of a compose file.
func (x *expander) display(value string) string {
	if !hasPlaceholder(value) {
		return value
	}
	text, _ := x.secretText(value, 0) // an error leaves the text incomplete
	return text.String()
}
