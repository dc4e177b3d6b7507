package sops

import (
	"bytes"
	"errors"
	"fmt"
	"path"
	"strings"
)

// Limits for one file.
const (
	// MaxBytes bounds the size of an encrypted file.
	MaxBytes = 1 << 20
	maxNodes = 100_000
	maxDepth = 32
	maxRule  = 1 << 10 // length of a suffix or regular expression, in bytes
)

var (
	// ErrNotEncrypted is returned for a file without SOPS metadata, whose content is therefore
	// plaintext.
	ErrNotEncrypted = errors.New("the file is not encrypted with SOPS")
	// ErrMalformed is returned for a file that is not valid SOPS output.
	ErrMalformed = errors.New("not readable as a SOPS file")
	// ErrUnsupported is returned for SOPS features that this package does not implement.
	ErrUnsupported = errors.New("not supported")
	// ErrTampered is returned if the file was modified after SOPS wrote it.
	ErrTampered = errors.New("the file was changed without SOPS")
)

// Format is the syntax of an encrypted file.
type Format string

// The formats. As in SOPS, the file name determines the format.
const (
	Dotenv Format = "dotenv" // *.sops.env
	YAML   Format = "yaml"   // *.sops.yaml, *.sops.yml
	JSON   Format = "json"   // *.sops.json
	Binary Format = "binary" // any other *.sops.*: a single value, in a JSON document
)

// FormatOf returns the format that a file name implies, and reports whether the name has the form
// *.sops.*. INI files count as Binary here, and Parse refuses them.
func FormatOf(name string) (Format, bool) {
	base := path.Base(name)
	extension := path.Ext(base)
	stem := strings.TrimSuffix(base, extension)
	if extension == "" || extension == "." || path.Ext(stem) != ".sops" {
		return "", false
	}
	switch extension {
	case ".env":
		return Dotenv, true
	case ".yaml", ".yml":
		return YAML, true
	case ".json":
		return JSON, true
	}
	return Binary, true
}

// File is a parsed SOPS file whose values are still encrypted.
type File struct {
	format Format
	root   branch
	meta   metadata
}

// Parse reads an encrypted file. Errors wrap ErrNotEncrypted, ErrMalformed or
// ErrUnsupported.
func Parse(name string, data []byte) (*File, error) {
	format, ok := FormatOf(name)
	switch {
	case !ok:
		return nil, fmt.Errorf("%w: an encrypted file must be named *.sops.env, *.sops.yaml, *.sops.json, or *.sops.* for one value", ErrUnsupported)
	case path.Ext(name) == ".ini":
		return nil, fmt.Errorf("%w: INI; use *.sops.env, *.sops.yaml or *.sops.json", ErrUnsupported)
	case len(data) > MaxBytes:
		return nil, fmt.Errorf("%w: %d bytes, more than the limit of %d", ErrMalformed, len(data), MaxBytes)
	case format == Binary && !bytes.Contains(data, []byte("ENC[")) && !bytes.Contains(data, []byte(`"`+metadataKey+`"`)):
		return nil, ErrNotEncrypted // the plaintext of a single value need not be JSON
	}
	f := &File{format: format}
	var err error
	var raw branch
	switch format {
	case Dotenv:
		f.root, raw, err = readDotenv(data)
	case YAML:
		f.root, raw, err = splitMetadata(readYAML(data))
	default:
		f.root, raw, err = splitMetadata(readJSON(data))
	}
	if err != nil {
		return nil, err
	}
	if f.meta, err = readMetadata(raw); err != nil {
		return nil, err
	}
	if format == Binary && (len(f.root) != 1 || f.root[0].key != binaryKey) {
		return nil, fmt.Errorf("%w: a single-value file must contain only %q and the metadata", ErrMalformed, binaryKey)
	}
	return f, nil
}

// splitMetadata separates the top-level key "sops" from a document's values.
func splitMetadata(root branch, err error) (values, meta branch, _ error) {
	if err != nil {
		return nil, nil, err
	}
	for _, it := range root {
		if it.key != metadataKey {
			values = append(values, it)
			continue
		}
		var ok bool
		if meta, ok = it.value.(branch); !ok {
			return nil, nil, fmt.Errorf("%w: %q is not a mapping", ErrMalformed, metadataKey)
		}
	}
	if meta == nil {
		return nil, nil, ErrNotEncrypted
	}
	return values, meta, nil
}

// Format returns the file's format.
func (f *File) Format() Format { return f.format }

// Keys returns the file's top-level keys in order. SOPS does not encrypt keys.
func (f *File) Keys() []string {
	keys := make([]string, len(f.root))
	for i, it := range f.root {
		keys[i] = it.key
	}
	return keys
}

// Ciphertexts returns the stored text of each top-level string, by key.
func (f *File) Ciphertexts() map[string]string {
	texts := make(map[string]string, len(f.root))
	for _, it := range f.root {
		texts[it.key], _ = it.value.(string)
	}
	return texts
}

// WrappedKey is the data key, encrypted to one age recipient.
type WrappedKey struct {
	Recipient string // "age1…", as stated in the file and not verified
	Armored   string // an armored age file
}

// WrappedKeys returns the file's age entries. Entries for other key types are omitted.
func (f *File) WrappedKeys() []WrappedKey { return f.meta.age }

// HasOtherKeys reports whether the file is also encrypted to an OpenPGP key or a key service.
func (f *File) HasOtherKeys() bool { return f.meta.hasOtherKeys }

// Decrypt decrypts every value and checks the MAC over all of them. Errors wrap
// ErrTampered or ErrMalformed.
func (f *File) Decrypt(dataKey []byte) (*Plaintext, error) {
	d, err := newDecrypter(dataKey, &f.meta)
	if err != nil {
		return nil, err
	}
	root, err := d.branch(f.root, nil)
	if err != nil {
		return nil, err
	}
	if err := d.checkMAC(); err != nil {
		return nil, err
	}
	return &Plaintext{format: f.format, root: root}, nil
}

// The document tree. A branch is a mapping that keeps its order, because SOPS computes the MAC in
// file order. A value is a branch, a sequence or a scalar (string, int, float64, bool, time.Time or
// nil). Comments are dropped, since the MAC does not cover them.
type (
	branch   []item
	sequence []any
	item     struct {
		key   string
		value any
	}
)

// get returns the value of a key, or nil.
func (b branch) get(key string) any {
	for _, it := range b {
		if it.key == key {
			return it.value
		}
	}
	return nil
}

// counter enforces maxNodes and maxDepth while a document is parsed.
type counter struct{ nodes int }

func (c *counter) enter(depth int) error {
	c.nodes++
	switch {
	case c.nodes > maxNodes:
		return fmt.Errorf("%w: more than the limit of %d values", ErrMalformed, maxNodes)
	case depth > maxDepth:
		return fmt.Errorf("%w: nested deeper than the limit of %d", ErrMalformed, maxDepth)
	}
	return nil
}
