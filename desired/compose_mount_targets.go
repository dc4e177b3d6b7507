package desired

import (
	"path"
	"strings"
)

// targetMatching selects how a merge compares the targets of mounts.
type targetMatching int

const (
	// matchTextFirst compares the text, and starts again with matchCleaned if two mounts then have the same target.
	// Cleaning at once would change files that are valid without it: a !reset of /data would remove the mount at /data/.
	matchTextFirst targetMatching = iota
	matchText
	matchCleaned
)

// targetDirectories maps each field of a service that mounts something to the directory of its relative targets.
var targetDirectories = map[string]string{"volumes": "", "tmpfs": "", "configs": "/", "secrets": secretsDirectory}

// itemKey is like writtenKey, but cleans the targets of mounts if m.targets requires it.
func (m *merger) itemKey(field string) func(*value) string {
	written := m.writtenKey(field)
	directory, isMount := targetDirectories[strings.TrimPrefix(field, "services.*.")]
	if !isMount || m.targets != matchCleaned {
		return written
	}
	return func(v *value) string {
		target := written(v)
		if path.IsAbs(target) {
			return path.Clean(target)
		}
		return path.Join(directory, target)
	}
}

// hasDuplicateTarget reports whether a list of mounts in the merged tree spells one target in two ways.
func hasDuplicateTarget(tree *value) bool {
	m := merger{targets: matchCleaned}
	for _, service := range tree.child("services").entries {
		for field := range targetDirectories {
			mounts := service.value.child(field)
			if mounts != nil && len(unique(&value{items: mounts.items}, m.itemKey("services.*."+field)).items) < len(mounts.items) {
				return true
			}
		}
	}
	return false
}

// withCleanedTargets returns a new compilation of the same files, with the same options and matchCleaned.
func (c *compilation) withCleanedTargets() *compilation {
	next := newCompilation(c.files, c.name, c.prefix).in(c.environmentName)
	next.setOptions(Options{Strict: c.rep.strict, Legacy: c.legacy, KeepProxyLabels: c.keepProxyLabels})
	next.digests = c.digests
	next.rep.trace.complete = c.rep.trace.complete
	*next.budget = *c.budget // both attempts count
	next.targets = matchCleaned
	return next
}
