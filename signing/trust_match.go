package signing

import (
	"fmt"
	"strings"
)

// anyDepth is the pattern segment that matches any number of path segments.
const anyDepth = "**"

// maxPattern is the maximum length of a pattern in bytes. The worst-case cost of matching is the
// pattern's length times the path's length.
const maxPattern = 256

// pattern is a path glob. "*" matches any bytes within a segment. The segment "**" matches zero or
// more whole segments, or one or more at the end of a pattern. All other bytes match literally.
type pattern struct {
	segments []string
	literal  bool
}

// parsePattern parses a rule's path pattern. It rejects a pattern that would match less than its
// author expects, because the pattern uses an unsupported wildcard or names paths that rules do not
// apply to.
func parsePattern(text string) (pattern, error) {
	if len(text) > maxPattern {
		return pattern{}, fmt.Errorf("the pattern has %d bytes, the limit is %d", len(text), maxPattern)
	}
	if i := strings.IndexAny(text, `?[]{}!\`); i >= 0 {
		return pattern{}, fmt.Errorf("pattern %q: %q is not supported: the only wildcards are * and **", text, text[i])
	}
	p := pattern{literal: !strings.Contains(text, "*")}
	for segment := range strings.SplitSeq(text, "/") {
		switch {
		case segment == "", segment == ".", segment == "..":
			return pattern{}, fmt.Errorf("pattern %q: expected a path relative to the repository root, such as deployments/shop/**", text)
		case segment != anyDepth && strings.Contains(segment, anyDepth):
			return pattern{}, fmt.Errorf("pattern %q: ** must be a whole path segment", text)
		case segment == anyDepth && len(p.segments) > 0 && p.segments[len(p.segments)-1] == anyDepth:
		default:
			p.segments = append(p.segments, segment)
		}
	}
	if p.segments[len(p.segments)-1] == anyDepth {
		p.segments = append(p.segments, "*")
	}
	if err := p.checkReach(text); err != nil {
		return pattern{}, err
	}
	return p, nil
}

// checkReach rejects a pattern that can match neither cluster.yaml nor a path below deployments/.
func (p pattern) checkReach(text string) error {
	if p.literal && text == clusterFile {
		return nil
	}
	first := p.segments[0]
	if first == trustFile || first == keysDir {
		return fmt.Errorf("pattern %q: rules do not apply to trust.yaml and keys/, which only root signers may change", text)
	}
	if first == clustersDir {
		return fmt.Errorf("pattern %q: for a file in clusters/, use the path cluster.yaml and the rule's field environments", text)
	}
	if first != anyDepth && (len(p.segments) < 2 || !matchSegment(first, deployDir)) {
		return fmt.Errorf("pattern %q: rules apply only to cluster.yaml and to paths under deployments/", text)
	}
	return nil
}

// matches reports whether one of the rule's patterns matches the path. Only a literal pattern can
// match a path outside deployments/.
func (r *rule) matches(path string) bool {
	deployed := strings.HasPrefix(path, deployDir+"/")
	for _, p := range r.patterns {
		if (deployed || p.literal) && p.match(path) {
			return true
		}
	}
	return false
}

// match reports whether the pattern matches the path. It backtracks only to the most recent "**",
// which can absorb any segments that an earlier "**" could.
func (p pattern) match(path string) bool {
	at, offset := 0, 0 // next pattern segment, start of the next path segment
	deep, mark := -1, 0
	for offset <= len(path) {
		segment := firstSegment(path[offset:])
		switch {
		case at < len(p.segments) && p.segments[at] == anyDepth:
			deep, mark = at, offset
			at++
		case at < len(p.segments) && matchSegment(p.segments[at], segment):
			at++
			offset += len(segment) + 1
		case deep >= 0:
			mark += len(firstSegment(path[mark:])) + 1
			at, offset = deep+1, mark
		default:
			return false
		}
	}
	return at == len(p.segments)
}

// matchSegment reports whether a pattern segment matches a path segment. It uses the algorithm of
// pattern.match, with bytes in place of segments.
func matchSegment(pattern, text string) bool {
	at, offset := 0, 0
	star, mark := -1, 0
	for offset < len(text) {
		switch {
		case at < len(pattern) && pattern[at] == '*':
			star, mark = at, offset
			at++
		case at < len(pattern) && pattern[at] == text[offset]:
			at++
			offset++
		case star >= 0:
			mark++
			at, offset = star+1, mark
		default:
			return false
		}
	}
	for at < len(pattern) && pattern[at] == '*' {
		at++
	}
	return at == len(pattern)
}

// firstSegment returns the path up to its first slash.
func firstSegment(path string) string {
	segment, _, _ := strings.Cut(path, "/")
	return segment
}
