package sops

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The names that SOPS itself uses in a file.
const (
	metadataKey       = "sops"
	dotenvPrefix      = "sops_"
	binaryKey         = "data"
	defaultClearRule  = "_unencrypted"
	unsupportedGroups = "key groups"
)

// metadata is the parsed SOPS metadata of a file.
type metadata struct {
	age          []WrappedKey
	hasOtherKeys bool
	mac          string
	lastModified time.Time
	version      string // of the program that wrote the file
	// onlyEncrypted excludes unencrypted values from the MAC.
	onlyEncrypted bool
	encrypts      func(path []string) bool
	rule          string // the name of the setting that encrypts applies
}

// macPlace returns the authenticated data of the MAC.
func (m *metadata) macPlace() string { return m.lastModified.Format(time.RFC3339) }

// readMetadata parses the metadata of any format. Dotenv metadata must be unflattened first.
func readMetadata(raw branch) (metadata, error) {
	var m metadata
	rules := map[string]string{}
	for _, it := range raw {
		var err error
		switch it.key {
		case "age":
			m.age, err = readWrapped(it.value)
		case "mac":
			m.mac, err = text(it)
		case "lastmodified":
			m.lastModified, err = readTime(it)
		case "mac_only_encrypted":
			m.onlyEncrypted, err = readFlag(it)
		case "unencrypted_suffix", "encrypted_suffix", "unencrypted_regex", "encrypted_regex":
			rules[it.key], err = text(it)
		case "unencrypted_comment_regex", "encrypted_comment_regex":
			err = fmt.Errorf("%w: %s: comments cannot select which values are encrypted; use a suffix or %s",
				ErrUnsupported, it.key, strings.Replace(it.key, "comment_", "", 1))
		case "key_groups":
			if !empty(it.value) {
				err = fmt.Errorf("%w: %s: encrypt the file to individual recipients", ErrUnsupported, unsupportedGroups)
			}
		case "shamir_threshold":
			if !slices.Contains([]any{nil, 0, 1, "", "0", "1"}, it.value) {
				err = fmt.Errorf("%w: %s: encrypt the file to individual recipients", ErrUnsupported, unsupportedGroups)
			}
		case "kms", "gcp_kms", "hckms", "azure_kv", "hc_vault", "pgp":
			m.hasOtherKeys = m.hasOtherKeys || !empty(it.value)
		case "version":
			m.version, _ = it.value.(string)
		default:
			err = fmt.Errorf("%w: metadata %q", ErrUnsupported, it.key[:min(len(it.key), maxName)])
		}
		if err != nil {
			return m, err
		}
	}
	switch {
	case m.mac == "" || m.lastModified.IsZero():
		return m, fmt.Errorf("%w: the metadata lacks mac or lastmodified", ErrMalformed)
	case len(m.age) == 0:
		return m, fmt.Errorf("%w: the file has no age recipient, and JACO uses only age keys", ErrUnsupported)
	}
	var err error
	m.encrypts, err = readRule(rules)
	m.rule = "unencrypted_suffix"
	for name := range rules { // readRule leaves at most one
		m.rule = name
	}
	return m, err
}

// maxName bounds the length of a metadata key that is quoted in an error.
const maxName = 40

func text(it item) (string, error) {
	s, ok := it.value.(string)
	if it.value == nil {
		return "", nil
	}
	if !ok {
		return "", fmt.Errorf("%w: metadata %s is not a string", ErrMalformed, it.key)
	}
	return s, nil
}

func readFlag(it item) (bool, error) {
	switch v := it.value.(type) {
	case bool:
		return v, nil
	case string:
		if b, err := strconv.ParseBool(v); err == nil {
			return b, nil
		}
	}
	return false, fmt.Errorf("%w: metadata %s is neither true nor false", ErrMalformed, it.key)
}

// readTime parses lastmodified, to which the MAC is bound.
func readTime(it item) (time.Time, error) {
	if t, ok := it.value.(time.Time); ok {
		return t, nil
	}
	s, err := text(it)
	if err != nil {
		return time.Time{}, err
	}
	t, err := time.Parse(time.RFC3339, s)
	if err != nil {
		return time.Time{}, fmt.Errorf("%w: metadata %s is not a timestamp", ErrMalformed, it.key)
	}
	return t, nil
}

func readWrapped(v any) ([]WrappedKey, error) {
	if v == nil {
		return nil, nil
	}
	entries, ok := v.(sequence)
	if !ok {
		return nil, fmt.Errorf("%w: metadata age is not a list", ErrMalformed)
	}
	var keys []WrappedKey
	for _, e := range entries {
		fields, _ := e.(branch)
		recipient, okRecipient := fields.get("recipient").(string)
		armored, okArmored := fields.get("enc").(string)
		if !okRecipient || !okArmored {
			return nil, fmt.Errorf("%w: an entry of sops.age lacks its recipient or enc field", ErrMalformed)
		}
		keys = append(keys, WrappedKey{Recipient: recipient, Armored: armored})
	}
	return keys, nil
}

func empty(v any) bool {
	items, isSequence := v.(sequence)
	return v == nil || isSequence && len(items) == 0
}

// readRule returns a function that reports whether the value at a path of keys must be encrypted.
func readRule(rules map[string]string) (func(path []string) bool, error) {
	for name, rule := range rules {
		if rule == "" {
			delete(rules, name)
		}
		if len(rule) > maxRule {
			return nil, fmt.Errorf("%w: metadata %s has more than %d bytes", ErrMalformed, name, maxRule)
		}
	}
	if len(rules) > 1 {
		return nil, fmt.Errorf("%w: the metadata has more than one rule for which values are encrypted", ErrMalformed)
	}
	for name, rule := range rules {
		matches := func(s string) bool { return strings.HasSuffix(s, rule) }
		if strings.HasSuffix(name, "_regex") {
			expression, err := regexp.Compile(rule)
			if err != nil {
				return nil, fmt.Errorf("%w: metadata %s is not a valid regular expression", ErrMalformed, name)
			}
			matches = expression.MatchString
		}
		wanted := strings.HasPrefix(name, "encrypted_")
		return func(path []string) bool { return slices.ContainsFunc(path, matches) == wanted }, nil
	}
	return func(path []string) bool {
		return !slices.ContainsFunc(path, func(s string) bool { return strings.HasSuffix(s, defaultClearRule) })
	}, nil
}
