package sops

import (
	"math"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Limits for the result of matchingPaths, so that its size does not grow with the square of the file's.
const (
	maxPaths   = 1000
	maxPathKey = 100 // bytes
)

// matchingPaths returns the dotted paths of the scalars for which match returns true, in file order.
// List items have the same path as their list.
func matchingPaths(root branch, match func(path []string, scalar item) bool) (paths []string) {
	var visit func(parent []string, it item)
	visit = func(parent []string, it item) {
		path := append(slices.Clip(parent), it.key)
		switch v := it.value.(type) {
		case branch:
			for _, child := range v {
				visit(path, child)
			}
		case sequence:
			for _, element := range v {
				visit(parent, item{it.key, element})
			}
		default:
			if len(paths) < maxPaths && match(path, it) {
				for i, key := range path {
					path[i] = key[:min(len(key), maxPathKey)]
				}
				paths = append(paths, strings.Join(path, "."))
			}
		}
	}
	for _, it := range root {
		visit(nil, it)
	}
	return slices.Compact(paths)
}

// Unencrypted returns the paths of the non-empty values that are in plaintext, and the name of the
// SOPS setting that exempts them from encryption.
func (f *File) Unencrypted() (paths []string, setting string) {
	isRegex := strings.HasSuffix(f.meta.rule, "_regex") // too slow to match on untrusted input
	return matchingPaths(f.root, func(path []string, scalar item) bool {
		text, isString := scalar.value.(string)
		if scalar.value == nil || isString && (text == "" || strings.HasPrefix(text, "ENC[")) {
			return false
		}
		return isRegex || !f.meta.encrypts(path)
	}), f.meta.rule
}

// NonStringKeys returns the top-level keys whose values are not strings. SOPS does not encrypt types.
func (f *File) NonStringKeys() (keys []string) {
	for _, it := range f.root {
		text, isString := it.value.(string)
		if m := sealedForm.FindStringSubmatch(text); !isString || m != nil && m[4] != "str" {
			keys = append(keys, it.key)
		}
	}
	return keys
}

var commentLine = regexp.MustCompile(`(?m)^\s*#|#ENC\[`)

// HasComments reports whether an encrypted file has comments, which Parse drops.
func HasComments(data []byte) bool { return commentLine.Match(data) }

// maxExactInteger is the number from which a float64 no longer represents every integer.
const maxExactInteger = 1 << 53

// Reformatted returns the paths of the values that SOPS has probably changed by parsing them:
//
//   - a long integer, which loses digits;
//   - in YAML, a date, which gains a time, and a number such as 1.0, which becomes an integer;
//   - in YAML, any number whose key satisfies isSecret, because a password such as 0123 becomes 83.
//
// The file does not contain the original text.
func (p *Plaintext) Reformatted(isSecret func(key string) bool) []string {
	return matchingPaths(p.root, func(_ []string, scalar item) bool {
		switch v := scalar.value.(type) {
		case float64:
			return math.Abs(v) >= maxExactInteger || p.format == YAML && (v == math.Trunc(v) || isSecret(scalar.key))
		case int:
			return p.format == YAML && isSecret(scalar.key)
		case time.Time:
			return v.Equal(v.Truncate(24 * time.Hour))
		}
		return false
	})
}
