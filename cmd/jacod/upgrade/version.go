package upgrade

import (
	"regexp"
	"strconv"

	"github.com/Masterminds/semver/v3"
)

// gitDescribePattern matches the output of git describe for a commit after a tag.
var gitDescribePattern = regexp.MustCompile(`^(.+)-([0-9]+)-g[0-9a-f]+(-dirty)?$`)

// older reports whether version a is known to be older than b. It returns false if they cannot be
// compared, as with a bare commit hash.
func older(a, b string) bool {
	first, commitsA := splitVersion(a)
	second, commitsB := splitVersion(b)
	v, err := semver.NewVersion(first)
	if err != nil {
		return false
	}
	w, err := semver.NewVersion(second)
	if err != nil {
		return false
	}
	if order := v.Compare(w); order != 0 {
		return order < 0
	}
	return commitsA < commitsB
}

// splitVersion splits a version into its tag and the number of commits since that tag.
func splitVersion(version string) (tag string, commits int) {
	parts := gitDescribePattern.FindStringSubmatch(version)
	if parts == nil {
		return version, 0
	}
	commits, err := strconv.Atoi(parts[2])
	if err != nil {
		return version, 0
	}
	return parts[1], commits
}
