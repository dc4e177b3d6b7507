package images

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/Masterminds/semver/v3"
)

// version is an image tag that is a version number, such as 1.4.2, v2, 16.4-alpine, 1.5.0-rc10 or
// 4.0.2.1183-ls101.
type version struct {
	tag     string
	prefix  string   // "v" or ""
	numbers []uint64 // one to four
	// stage is a pre-release such as rc.10, in the form of normalizePreRelease. It is "" for a release.
	stage string
	// variant is the rest of the tag, such as -alpine, without the digits of builds.
	variant string
	// builds holds the counters of rebuilds, such as the 101 of -ls101.
	builds []uint64
}

const preReleaseWords = `alpha|beta|rc|pre|preview|dev|snapshot|nightly|canary|next|milestone|m`

var (
	// versionTag also matches a pre-release without a hyphen, as in 17beta1 and 3.13.0a4.
	versionTag = regexp.MustCompile(`^(v?)(\d{1,9}(?:\.\d{1,9}){0,3})((?:a|b|alpha|beta|rc)\d{1,9})?(?:-([\w.-]+))?$`)
	preRelease = regexp.MustCompile(`^(?i:(?:` + preReleaseWords + `)[\d.]*|[\d.]+)$`)
	// numberedWord matches a pre-release such as rc10 or RC.010 in a tag or a range.
	numberedWord = regexp.MustCompile(`(?i)\b(a|b|` + preReleaseWords + `)\.?0*(\d+)`)
	// buildCounter matches the counters of LinuxServer.io (ls101), and of Alpine and Bitnami (r3).
	buildCounter = regexp.MustCompile(`^(ls|r|build\.?)(\d{1,9})$`)
)

// stageRanks orders the kinds of pre-releases. Kinds that are not listed, such as nightly, come first, and
// cannot be compared with each other.
var stageRanks = map[string]int{"a": 1, "alpha": 1, "b": 2, "beta": 2, "m": 3, "milestone": 3, "pre": 4, "preview": 4, "rc": 5, "": 6}

// normalizePreRelease rewrites rc10 as rc.10, because semver would compare rc9 and rc10 as text.
func normalizePreRelease(text string) string {
	return numberedWord.ReplaceAllStringFunc(text, func(found string) string {
		return strings.ToLower(numberedWord.ReplaceAllString(found, "$1.$2"))
	})
}

// parseVersion parses a tag. It returns nil if the tag is not a version.
func parseVersion(tag string) *version {
	found := versionTag.FindStringSubmatch(tag)
	if found == nil {
		return nil
	}
	v := &version{tag: tag, prefix: found[1], stage: found[3]}
	for digits := range strings.SplitSeq(found[2], ".") {
		v.numbers = append(v.numbers, parseDigits(digits))
	}
	var suffixes []string
	if found[4] != "" {
		suffixes = strings.Split(found[4], "-")
	}
	if v.stage == "" && len(suffixes) > 0 && preRelease.MatchString(suffixes[0]) {
		v.stage, suffixes = suffixes[0], suffixes[1:]
	}
	v.stage = strings.ToLower(normalizePreRelease(v.stage))
	for _, suffix := range suffixes {
		if build := buildCounter.FindStringSubmatch(suffix); build != nil {
			suffix, v.builds = build[1]+"#", append(v.builds, parseDigits(build[2]))
		}
		v.variant += "-" + suffix
	}
	return v
}

func parseDigits(digits string) uint64 {
	n, _ := strconv.ParseUint(digits, 10, 64) // cannot fail for at most nine digits
	return n
}

// semver returns the version that a range tests. It has neither a fourth number nor builds.
func (v *version) semver() *semver.Version {
	var n [3]uint64
	copy(n[:], v.numbers)
	return semver.New(n[0], n[1], n[2], v.stage, "")
}

// sameFormat reports whether two tags have the same prefix, number of components and variant. For
// example, v1.4.2 is never updated to 1.5 or v1.5.0-alpine.
func (v *version) sameFormat(o *version) bool {
	return v.prefix == o.prefix && len(v.numbers) == len(o.numbers) && v.variant == o.variant
}

// compare returns a positive number if v is newer than o, and a negative number if it is older. It returns 0
// if the tags do not show an order, as with 1.4 and 1.4.2.
func (v *version) compare(o *version) int {
	common := min(len(v.numbers), len(o.numbers))
	if order := slices.Compare(v.numbers[:common], o.numbers[:common]); order != 0 || len(v.numbers) != len(o.numbers) {
		return order
	}
	kind, _, _ := strings.Cut(v.stage, ".")
	otherKind, _, _ := strings.Cut(o.stage, ".")
	isNumber := func(kind string) bool { return kind != "" && strings.Trim(kind, "0123456789") == "" }
	if kind != otherKind && (!isNumber(kind) || !isNumber(otherKind)) {
		return cmp.Compare(stageRanks[kind], stageRanks[otherKind])
	}
	if order := v.semver().Compare(o.semver()); order != 0 || v.variant != o.variant {
		return order
	}
	return slices.Compare(v.builds, o.builds)
}

// choose returns the newest tag within a version range. The parameter current is the tag in use:
//   - If it is a version, only tags in the same format qualify. If none is newer, choose returns
//     the tag in use.
//   - If it is empty, only tags without a variant qualify. If no tag qualifies, choose returns "".
//   - Otherwise choose returns "".
func choose(versions *semver.Constraints, current string, tags []string) string {
	best := parseVersion(current)
	if best == nil && current != "" {
		return ""
	}
	if normalized, err := semver.NewConstraint(normalizePreRelease(versions.String())); err == nil {
		versions = normalized
	}
	like := best
	for _, tag := range slices.Sorted(slices.Values(tags)) { // the result must not depend on the registry's order
		v := parseVersion(tag)
		switch {
		case v == nil || !versions.Check(v.semver()):
		case like != nil && !v.sameFormat(like), like == nil && v.variant != "":
		case best == nil || isPreferred(v, best):
			best = v
		}
	}
	if best == nil {
		return ""
	}
	return best.tag
}

// isPreferred reports whether the first version is a better choice than the second. If neither is newer,
// the tag with more components wins, because that tag is less likely to be moved. Such ties occur only
// when no tag is in use yet.
func isPreferred(v, than *version) bool {
	return cmp.Or(v.compare(than), cmp.Compare(len(v.numbers), len(than.numbers)), -cmp.Compare(v.prefix, than.prefix)) > 0
}
