package images

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"

	"github.com/Masterminds/semver/v3"
)

// version is a tag that is one: 1.4.2, v2, 16.4-alpine or 1.5.0-rc.1-alpine.
type version struct {
	tag    string
	number *semver.Version
	parts  int // numbers that are written out, from 1 to 3
	prefix string
	// variant is what is built of that version, like -alpine. The words by which a version
	// comes before its release are part of its number.
	variant string
}

var (
	versionTag = regexp.MustCompile(`^(v?)(\d{1,9})(?:\.(\d{1,9}))?(?:\.(\d{1,9}))?(?:-([\w.-]+))?$`)
	preRelease = regexp.MustCompile(`^(?i:(?:alpha|beta|rc|pre|preview|dev|snapshot|nightly|canary|next|milestone|m)[\d.]*|[\d.]+)$`)
)

// parseVersion returns nil for a tag that is no version.
func parseVersion(tag string) *version {
	found := versionTag.FindStringSubmatch(tag)
	if found == nil {
		return nil
	}
	v := &version{tag: tag, prefix: found[1]}
	var numbers [3]uint64
	for i, digits := range found[2:5] {
		if digits == "" {
			continue
		}
		v.parts = i + 1
		numbers[i], _ = strconv.ParseUint(digits, 10, 64) // nine digits
	}
	before, variant, more := strings.Cut(found[5], "-")
	if !preRelease.MatchString(before) {
		before, variant, more = "", found[5], found[5] != ""
	}
	if more {
		v.variant = "-" + variant
	}
	v.number = semver.New(numbers[0], numbers[1], numbers[2], before, "")
	return v
}

// like says whether a tag is written as another is: v1.4.2 is not followed by 1.5 or
// v1.5.0-alpine.
func (v *version) like(o *version) bool {
	return v.prefix == o.prefix && v.parts == o.parts && v.variant == o.variant
}

// choose returns the newest of the tags that the range takes and that is written like the
// current one, or the current one when none is newer. Without a current one, variants are
// not chosen. It returns "" when there is nothing to choose, and for a current tag that is
// no version.
func choose(versions *semver.Constraints, current string, tags []string) string {
	best := parseVersion(current)
	if best == nil && current != "" {
		return ""
	}
	like := best
	for _, tag := range tags {
		v := parseVersion(tag)
		switch {
		case v == nil || !versions.Check(v.number):
		case like != nil && !v.like(like), like == nil && v.variant != "":
		case best == nil || newer(v, best):
			best = v
		}
	}
	if best == nil {
		return ""
	}
	return best.tag
}

// newer orders versions. Among those of one number, which only a first choice can meet, the
// one that is written out most moves least.
func newer(v, than *version) bool {
	return cmp.Or(v.number.Compare(than.number), cmp.Compare(v.parts, than.parts), -cmp.Compare(v.prefix, than.prefix)) > 0
}
