package ingress

import (
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// The ingress forwards a path unchanged, and services differ in how they read a path. They decode
// escapes once, twice or not at all, resolve "..", drop everything after a ";", and so on, each in
// its own order. A reading of a path is the result of any sequence of such rewrites. A client must
// pass the allow list, the rate limit and the login of every route that any reading matches.

// pathRewrites are the rewrites that a service may apply to a path.
var pathRewrites = []func(path string) string{
	unescape,
	func(path string) string { return decode(path, func(c byte) bool { return c != '/' }) },
	func(path string) string { return decode(path, func(c byte) bool { return c == '.' }) },
	func(path string) string { return strings.ReplaceAll(path, `\`, "/") },
	func(path string) string { return mapSegments(path, withoutParameters) },
	func(path string) string { return mapSegments(path, withoutSpace) },
	cutAt(";"), cutAt("#"), cutAt("?"), cutAt("\x00"),
	mergeSlashes,
	resolveDots,
}

// urlRewrites adds the rewrite of a service that parses the path as a relative URL.
var urlRewrites = append(slices.Clone(pathRewrites), withoutAuthority)

const (
	// readingsBudget limits the work for one path. Each reading costs its length in bytes plus
	// readingCost.
	readingsBudget = 512 << 10
	readingCost    = 256
)

// readings returns a path and all results of applying rewrites to it, in any order and any number of
// times. The boolean result is false if the list is incomplete because it exceeds readingsBudget.
func readings(path string, rewrites []func(string) string) (all []string, complete bool) {
	all = []string{path}
	if isPlain(path) {
		return all, true
	}
	seen, cost := map[string]bool{path: true}, 0
	for i := 0; i < len(all); i++ {
		for _, rewrite := range rewrites {
			next := rewrite(all[i])
			if next == all[i] || seen[next] {
				continue
			}
			if cost += len(next) + readingCost; cost > readingsBudget {
				return all, false
			}
			seen[next], all = true, append(all, next)
		}
	}
	return all, true
}

// isPlain reports whether all servers read a path in the same way. That is true of "/a/b.txt", but not of a
// path with an escape, a parameter or a dot segment, such as "/a%2Fb", "/a;x" or "/a/../b".
func isPlain(path string) bool {
	for i := range len(path) {
		switch c := path[i]; {
		case c <= ' ', c > '~', c == '%', c == '\\', c == ';', c == '#', c == '?':
			return false
		case (c == '/' || c == '.') && i > 0 && path[i-1] == '/':
			return false
		}
	}
	return true
}

// decode decodes the escapes of the bytes for which wanted returns true. It keeps invalid escapes.
func decode(path string, wanted func(byte) bool) string {
	if !strings.Contains(path, "%") {
		return path
	}
	out := make([]byte, 0, len(path))
	for i := 0; i < len(path); i++ {
		c := path[i]
		if c == '%' && i+2 < len(path) {
			if n, err := strconv.ParseUint(path[i+1:i+3], 16, 8); err == nil && wanted(byte(n)) {
				c, i = byte(n), i+2
			}
		}
		out = append(out, c)
	}
	return string(out)
}

// mapSegments applies change to each segment of a path.
func mapSegments(path string, change func(string) string) string {
	parts := strings.Split(path, "/")
	for i := range parts {
		parts[i] = change(parts[i])
	}
	return strings.Join(parts, "/")
}

// withoutParameters strips the matrix parameters from a segment: "a;v=1" becomes "a".
func withoutParameters(segment string) string {
	segment, _, _ = strings.Cut(segment, ";")
	return segment
}

// withoutSpace trims white space, control characters and invalid UTF-8 from a segment. Invalid UTF-8
// includes the spaces of Latin-1. Like a URL parser, it also removes inner tabs and line breaks.
func withoutSpace(segment string) string {
	for _, inner := range [...]string{"\t", "\r", "\n"} {
		segment = strings.ReplaceAll(segment, inner, "")
	}
	return strings.TrimFunc(segment, func(r rune) bool {
		return r <= ' ' || unicode.IsSpace(r) || r == '\ufeff' || r == unicode.ReplacementChar
	})
}

// cutAt returns a rewrite that ends a path at the first occurrence of mark.
func cutAt(mark string) func(string) string {
	return func(path string) string {
		path, _, _ = strings.Cut(path, mark)
		return path
	}
}

// mergeSlashes replaces repeated slashes with a single slash.
func mergeSlashes(path string) string {
	for strings.Contains(path, "//") {
		path = strings.ReplaceAll(path, "//", "/")
	}
	return path
}

// resolveDots removes the segments "." and "..". Unlike path.Clean, it counts empty segments, as
// RFC 3986 does.
func resolveDots(path string) string {
	if !strings.Contains(path, "/.") {
		return path
	}
	var kept []string
	for segment := range strings.SplitSeq(strings.TrimPrefix(path, "/"), "/") {
		switch segment {
		case ".":
		case "..":
			kept = kept[:max(len(kept)-1, 0)]
		default:
			kept = append(kept, segment)
		}
	}
	return "/" + strings.Join(kept, "/")
}

// withoutAuthority reads "//x/admin" as the path "/admin" on the host x.
func withoutAuthority(path string) string {
	if !strings.HasPrefix(path, "//") {
		return path
	}
	_, rest, _ := strings.Cut(strings.TrimLeft(path, "/"), "/")
	return "/" + rest
}
