package images

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

var (
	number = regexp.MustCompile(`\d+`)
	// plainVersion matches a tag with a dotted number, or a major version such as 17, 17rc1 or 8-fpm.
	plainVersion = regexp.MustCompile(`\d\.\d|^v?\d{1,3}(?:$|-|(?:alpha|beta|rc)\d)`)
	hexRun       = regexp.MustCompile(`[0-9a-f]{7,}`)
)

// isDowngrade reports whether replacing one tag with another may lower the version. Unlike choose, it cannot
// skip a tag that it does not understand, so it falls back to comparing the tags' numbers from left to right.
// For example, pg15 is lower than pg16, and 1.4.2 is lower than 1.4.2-hotfix1.
//
// If the builds have order numbers, only tags that match plainVersion are compared. Other tags, such as pr-12,
// name builds and not versions.
func isDowngrade(from, to string, ordered bool) bool {
	if ordered && (!plainVersion.MatchString(from) || !plainVersion.MatchString(to)) {
		return false
	}
	if was, next := parseForPromotion(from), parseForPromotion(to); was != nil && next != nil && next.compare(was) != 0 {
		return next.compare(was) < 0
	}
	was, wasCut := numbersOf(from)
	next, nextCut := numbersOf(to)
	if wasCut || nextCut || len(next) == 0 {
		common := min(len(was), len(next))
		was, next = was[:common], next[:common]
	}
	return slices.CompareFunc(next, was, func(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) }) < 0
}

// parseForPromotion returns a tag's version with four numbers, so that 17.0 can be compared with 17rc1. It
// returns nil for a tag such as 1.4.2-1, which may be a pre-release or a later revision.
func parseForPromotion(tag string) *version {
	v := parseVersion(tag)
	if v == nil || v.stage != "" && strings.Trim(v.stage, "0123456789.") == "" {
		return nil
	}
	v.numbers = append(v.numbers, 0, 0, 0)[:4]
	return v
}

// numbersOf returns the numbers in a tag without leading zeros. It stops at a commit's hash, and reports
// whether it found one.
func numbersOf(tag string) (numbers []string, cut bool) {
	for _, run := range hexRun.FindAllStringIndex(tag, -1) {
		if cut = strings.ContainsAny(tag[run[0]:run[1]], "abcdef"); cut {
			tag = tag[:run[0]]
			break
		}
	}
	for _, digits := range number.FindAllString(tag, -1) {
		numbers = append(numbers, strings.TrimLeft(digits, "0"))
	}
	return numbers, cut
}
