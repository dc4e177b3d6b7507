package status

import (
	"fmt"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
)

// IsTooOld reports whether a version of jacod is known to be older than cluster.OldestRelease.
func IsTooOld(version string) bool {
	release := ReleaseOf(version)
	return release != nil && slices.Compare(release, ReleaseOf(cluster.OldestRelease)) < 0
}

// ReleaseOf returns the major and minor numbers of a version, or nil for a development build without a release tag.
// Patch releases add no fields, so their number does not matter.
func ReleaseOf(version string) []int {
	var major, minor int
	_, err := fmt.Sscanf(strings.TrimPrefix(version, "v"), "%d.%d", &major, &minor)
	if err != nil || major+minor == 0 {
		return nil
	}
	return []int{major, minor}
}
