package cluster

import (
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/desired"
)

// Consent records which signers have seen the takeovers in a deployment's newest revision. A takeover
// is an x-jaco-from or x-jaco-restore that uses another deployment's data.
//
// A signer has seen a takeover only if the diff that they approved adds its line. A change that makes an
// older line take effect, such as the removal of an override, therefore gives no consent. The record is
// kept for as long as the deployment is invalid, so that a typo elsewhere does not void the consent. The
// zero value has no signers.
type Consent struct {
	// Values lists the signers who added each result of desired.TakeOverValues.
	Values map[string][]string `json:"values,omitempty"`
	// Renamed is the deployment's previous name, and Renamers lists the signers of that rename. They
	// consent to the takeover of any data that the deployment had under that name.
	Renamed  string   `json:"renamed,omitempty"`
	Renamers []string `json:"renamers,omitempty"`
}

// Add returns the record after the signers have approved a change that adds the values.
func (c Consent) Add(values, signers []string) Consent {
	c.Renamers = slices.DeleteFunc(slices.Clone(c.Renamers), func(name string) bool { return !slices.Contains(signers, name) })
	c.Values = maps.Collect(maps.All(c.Values))
	for _, value := range values {
		if _, known := c.Values[value]; known || len(c.Values) < maxConsentValues {
			c.Values[value] = signers
		}
	}
	return c
}

// isAddedBy reports whether a signer has added a takeover's line. If the deployment restores from that
// source already, it is enough that the signer has selected the backup or its destination.
func (c Consent) isAddedBy(signer string, line desired.WrittenTakeOver, restoresSource bool) bool {
	added := func(value string) bool { return slices.Contains(c.Values[value], signer) }
	addedByOthers := func(value string) bool { _, found := c.Values[value]; return found && !added(value) }
	selection := []string{line.Backup, line.Cluster, line.From}
	return !slices.ContainsFunc(selection, addedByOthers) && (added(line.Source) || restoresSource && slices.ContainsFunc(selection, added))
}

// Limits on the work and the memory for one deployment's Consent. Lines beyond them have no signers.
const (
	maxConsentValues = 256
	maxConsentBytes  = 8 << 20
)

// AddedTakeOverValues returns the results of desired.TakeOverValues that a deployment's YAML files have
// gained. A file is compared with the files of the same name in the earlier folders. A file that cannot
// be read gains nothing.
func AddedTakeOverValues(files fs.FS, earlier ...fs.FS) []string {
	var added []string
	entries, size := 0, 0
	count := func(files fs.FS, name string) map[string]int {
		data, _ := fs.ReadFile(files, name)
		size += len(data)
		return desired.TakeOverValues(data)
	}
	_ = fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		if entries++; err != nil || entries > 2*MaxContentFiles || size > maxConsentBytes {
			return fs.SkipAll
		}
		if entry.IsDir() || !slices.Contains([]string{".yaml", ".yml"}, strings.ToLower(path.Ext(name))) {
			return nil
		}
		now := count(files, name)
		for i := 0; i < len(earlier) && len(now) > 0; i++ {
			before := count(earlier[i], name)
			maps.DeleteFunc(now, func(value string, n int) bool { return n <= before[value] })
		}
		added = append(added, slices.Sorted(maps.Keys(now))...)
		return nil
	})
	return added
}
