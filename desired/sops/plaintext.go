package sops

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Plaintext is a decrypted file. Formatting it prints a placeholder, never the content.
type Plaintext struct {
	format Format
	root   branch
}

// String returns a placeholder, so that secrets are never logged.
func (*Plaintext) String() string { return "(secret)" }

// GoString returns a placeholder, like String.
func (*Plaintext) GoString() string { return "(secret)" }

// Bytes returns the decrypted file in its original format, without comments.
func (p *Plaintext) Bytes() ([]byte, error) {
	switch p.format {
	case Dotenv:
		return writeDotenv(p.root)
	case YAML:
		return writeYAML(p.root)
	case JSON:
		return writeJSON(p.root)
	case Binary:
	}
	value, ok := p.root[0].value.(string)
	if !ok {
		return nil, fmt.Errorf("%w: the file's single value is not a string", ErrMalformed)
	}
	return []byte(value), nil
}

// Variables returns the top-level values by name. In a dotenv file, it strips a pair of quotes that
// encloses a whole value. Values are otherwise literal.
func (p *Plaintext) Variables() (map[string]string, error) {
	if p.format == Binary {
		return nil, fmt.Errorf("%w: a single-value file holds no variables", ErrUnsupported)
	}
	out := make(map[string]string, len(p.root))
	for _, it := range p.root {
		value, err := plainText(it.value)
		if err != nil {
			return nil, err
		}
		if strings.ContainsRune(value, 0) {
			return nil, fmt.Errorf("%w: a value contains a NUL character, which is not allowed in a variable", ErrMalformed)
		}
		n := len(value)
		if isQuoted := n >= 2 && (value[0] == '"' || value[0] == '\'') && value[n-1] == value[0]; isQuoted && p.format == Dotenv {
			value = value[1 : n-1]
		}
		out[it.key] = value
	}
	return out, nil
}

// Strings returns the top-level values that are strings, as they are stored.
func (p *Plaintext) Strings() map[string]string {
	out := make(map[string]string, len(p.root))
	for _, it := range p.root {
		if text, isString := it.value.(string); isString {
			out[it.key] = text
		}
	}
	return out
}

// plainText formats a scalar for a dotenv file.
func plainText(v any) (string, error) {
	switch v := v.(type) {
	case nil:
		return "", nil
	case string:
		return v, nil
	case int:
		return strconv.Itoa(v), nil
	case bool:
		return strconv.FormatBool(v), nil
	case float64:
		return strconv.FormatFloat(v, 'f', -1, 64), nil
	case time.Time:
		return v.Format(time.RFC3339), nil
	}
	return "", fmt.Errorf("%w: a mapping or list as the value of a variable", ErrUnsupported)
}
