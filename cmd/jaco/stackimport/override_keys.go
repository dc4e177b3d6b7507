package stackimport

import (
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// declarations holds the keys of each volume, network or secret of a compose file, by name.
type declarations map[string]map[string]yaml.Node

// declaredKeys returns the union of the declarations in the given compose files, by section.
func declaredKeys(files map[string][]byte) map[string]declarations {
	all := map[string]declarations{"volumes": {}, "networks": {}, "secrets": {}}
	for _, data := range files {
		var file struct{ Volumes, Networks, Secrets declarations }
		_ = yaml.Unmarshal(data, &file) // the loader has accepted the file; a declaration with !reset has no keys
		for section, found := range map[string]declarations{"volumes": file.Volumes, "networks": file.Networks, "secrets": file.Secrets} {
			for name, keys := range found {
				if all[section][name] == nil {
					all[section][name] = map[string]yaml.Node{}
				}
				maps.Copy(all[section][name], keys)
			}
		}
	}
	return all
}

// replaceByKey rewrites the volumes, networks and secrets of overrideFile without the tag !override, which would also
// cancel the keys that the user adds later. It resets each key that the compose files have now, except extensions.
func replaceByKey(document *yaml.Node, declared map[string]declarations) {
	for section := range slices.Chunk(document.Content, 2) {
		if declared[section[0].Value] == nil {
			continue
		}
		for entry := range slices.Chunk(section[1].Content, 2) {
			replaceKeys(entry[1], declared[section[0].Value][entry[0].Value])
		}
	}
}

// replaceKeys makes a mapping replace a declaration with the given keys when Compose merges the two.
func replaceKeys(mapping *yaml.Node, declared map[string]yaml.Node) {
	mapping.Tag, mapping.Style = "", yaml.FlowStyle
	own := map[string]*yaml.Node{}
	for pair := range slices.Chunk(mapping.Content, 2) {
		own[pair[0].Value] = pair[1]
	}
	for _, key := range slices.Sorted(maps.Keys(declared)) {
		switch {
		case strings.HasPrefix(key, "x-"):
		case own[key] == nil:
			reset := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!reset", Value: "null"}
			mapping.Content = append(mapping.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: key}, reset)
		case declared[key].Kind == yaml.MappingNode: // `external: {name: NAME}` cannot be merged with `external: true`
			own[key].Tag = "!override"
		}
	}
}
