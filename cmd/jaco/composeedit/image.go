package composeedit

import (
	"errors"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Reasons why SetImage cannot edit an image.
var (
	ErrImageVariable = errors.New("the image has a variable; to pin it in images.env, add `x-jaco-update: {tag: manual}`")
	ErrImageShared   = errors.New("the image comes from a YAML anchor or alias; give the service its own image line")
)

// SetImage replaces the image of a service in a compose file, and preserves the rest of the file.
func SetImage(text []byte, service, from, to string) ([]byte, error) {
	root, err := parse(text)
	if err != nil {
		return nil, err
	}
	d := document{root}
	for _, section := range []string{"services", "jobs"} {
		definition := mergedValue(mergedValue(root, section), service)
		image := mergedValue(definition, "image")
		switch {
		case image == nil:
			continue
		case image != ownValue(definition, "image") || image.Kind != yaml.ScalarNode || len(d.aliasesOf(image))+len(d.aliasesOf(definition)) > 0:
			return nil, ErrImageShared
		case strings.Contains(image.Value, "$"):
			return nil, ErrImageVariable
		}
		lines := slices.Collect(strings.Lines(string(text)))
		if image.Value != from || image.Line > len(lines) {
			break
		}
		letters := []rune(lines[image.Line-1])
		column := min(image.Column-1, len(letters))
		if before, after, found := strings.Cut(string(letters[column:]), from); found {
			lines[image.Line-1] = string(letters[:column]) + before + to + after
			return []byte(strings.Join(lines, "")), nil
		}
	}
	return nil, errors.New("the image comes from another service, or is not on one line")
}
