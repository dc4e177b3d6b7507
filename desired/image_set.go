package desired

import (
	"fmt"
	"io/fs"
	"strings"
)

// ImageChooser is the source of new tags for a service with x-jaco-update.
type ImageChooser uint8

// The values of ImageChooser.
const (
	ChosenByPolling ImageChooser = iota // `tag: digest` and `tag: semver:…`
	ChosenByCI                          // `tag: set`
	ChosenManually                      // `tag: manual`
)

// ImageVariables is like ImageUpdatesIn, but returns every service with x-jaco-update, including
// those with `tag: set` and `tag: manual`.
func ImageVariables(fsys fs.FS, name, prefix, environment string) ([]ImageUpdate, error) {
	c := newCompilation(fsys, name, prefix).in(environment)
	_, file, tree, err := c.read()
	if !c.hasImageUpdates {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	updates := c.imageUpdates(tree, c.fileReport(file))
	images := c.serviceImages(tree)
	for i := range updates {
		updates[i].Conflict = updateConflict(updates[i], images)
	}
	return updates, c.rep.err()
}

// ImageTags returns the tags in the text of an ImagesFile, by variable. It skips invalid lines.
func ImageTags(text string) map[string]string {
	tags := map[string]string{}
	for line := range strings.Lines(text) {
		if variable, tag, _ := parseImageLine(line); variable != "" {
			tags[variable] = tag
		}
	}
	return tags
}

// CheckImageTag returns an error unless VARIABLE=TAG is a valid line of an ImagesFile.
func CheckImageTag(variable, tag string) error {
	if parts := imageLine.FindStringSubmatch(variable + "=" + tag); parts == nil || parts[1] != variable {
		return fmt.Errorf("want VARIABLE=TAG or VARIABLE=TAG@sha256:…, not %s", quoted(variable+"="+tag))
	}
	return nil
}
