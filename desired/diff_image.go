package desired

import (
	"maps"
	"strings"
)

// OnlyImage reports whether the change only gives its service another image. If the deployment also reads
// ImagesFile as an env file, that includes the variables and labels that follow a tag, such as VERSION=${TAG}.
func (c Change) OnlyImage(old, new *Deployment) bool {
	if c.Kind != Replaced {
		return false
	}
	before, after := *old.Service(c.Service), new.Service(c.Service)
	before.Container.Image = after.Container.Image
	before.Container.Environment = followTags(old, new, before.Container.Environment, after.Container.Environment)
	before.Container.Labels = followTags(old, new, before.Container.Labels, after.Container.Labels)
	return len(replacedFields(old, new, &before, after)) == 0
}

// followTags returns a copy of the values before, with those values from after that differ only by a tag
// that has changed between two revisions.
func followTags(old, new *Deployment, before, after map[string]string) map[string]string {
	followed := maps.Clone(before)
	for variable, from := range old.SharedTags {
		to := new.SharedTags[variable]
		if from == to || from == "" {
			continue
		}
		for key, value := range before {
			if strings.ReplaceAll(value, from, to) == after[key] {
				followed[key] = after[key]
			}
		}
	}
	return followed
}
