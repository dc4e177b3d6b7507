package secretguess

import (
	"errors"
	"io"
	"path"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// This file finds secrets in compose files, and in other YAML and JSON files.

var (
	// jacoSections are the top-level keys of compose files and of jaco.yaml. Their fields only name secrets.
	jacoSections = []string{"services", "jobs", "secrets", "configs", "volumes", "networks", "routes"}
	// freeMappings are the fields in those sections whose keys the user chooses.
	freeMappings = []string{"environment", "labels", "args", "driver_opts", "options", "request_headers"}
	// commandFields hold a command line, as a text or as a list.
	commandFields = []string{"command", "entrypoint", "test"}
	// listFields hold names, whatever their section.
	listFields = []string{"secrets", "secret_files"}

	listedVariable = regexp.MustCompile(`(?s)^([\w.-]+)=(.*)$`)
	// passwordArgument has the password of a command as its group.
	passwordArgument = regexp.MustCompile(`(?:(?i:--?[\w.-]*(?:password|requirepass|token|secret)[= ]+)|` +
		`\b(?:mysql|mariadb)\S* (?:.* )?-p|\b(?:redis|valkey)-cli (?:.* )?-a +)["']?([^\s"'$/-][^\s"']*)`)
)

// parseYAML returns the documents of a file, or nil unless it is a valid YAML or JSON file.
func parseYAML(name, text string) (documents []*yaml.Node) {
	if !slices.Contains([]string{".yaml", ".yml", ".json"}, path.Ext(name)) {
		return nil
	}
	decoder := yaml.NewDecoder(strings.NewReader(text))
	for {
		document := new(yaml.Node)
		if err := decoder.Decode(document); errors.Is(err, io.EOF) {
			return documents
		} else if err != nil {
			return nil
		}
		documents = append(documents, document)
	}
}

// walk visits each node with the keys that lead to it. It does not follow aliases.
func walk(node *yaml.Node, keys []string, visit func(keys []string, node *yaml.Node)) {
	visit(keys, node)
	for i, child := range node.Content {
		if node.Kind != yaml.MappingNode {
			walk(child, keys, visit)
		} else if i%2 == 1 {
			walk(child, append(keys, node.Content[i-1].Value), visit)
		}
	}
}

// findInYAML reports whether the file is YAML or JSON, and returns its secrets.
func findInYAML(name, text string) (found []Literal, isYAML bool) {
	documents := parseYAML(name, text)
	for _, document := range documents {
		walk(document, nil, func(keys []string, node *yaml.Node) {
			for _, l := range findInNode(keys, node) {
				l.Line = node.Line
				found = append(found, l)
			}
		})
	}
	return found, documents != nil
}

func findInNode(keys []string, node *yaml.Node) (found []Literal) {
	if len(keys) == 0 || node.Tag == "!!null" {
		return nil
	}
	key := keys[len(keys)-1]
	if slices.Contains(commandFields, key) {
		found = findInCommand(key, node)
	}
	if node.Kind != yaml.ScalarNode || len(found) > 0 {
		return found
	}
	if key == "content" { // a file in the section configs
		return slices.DeleteFunc(FindInFile("content.conf", node.Value), func(l Literal) bool { return l.IsPublic })
	}
	isList := slices.Contains(freeMappings, key) || strings.HasPrefix(key, "x-")
	if m := listedVariable.FindStringSubmatch(node.Value); isList && m != nil {
		return findInValue(m[1], m[2])
	}
	if !namesValue(keys) {
		key = ""
	}
	return findInValue(key, node.Value)
}

// namesValue reports whether the last key describes its value, as the name of a variable does.
func namesValue(keys []string) bool {
	if len(keys) > 1 && slices.Contains(freeMappings, keys[len(keys)-2]) {
		return true
	}
	return !slices.Contains(jacoSections, keys[0]) && !slices.Contains(listFields, keys[len(keys)-1])
}

// findInCommand returns the values of options such as --password. The node is a command, or one of its arguments.
func findInCommand(field string, node *yaml.Node) (found []Literal) {
	command := node.Value
	for _, argument := range node.Content {
		if !passwordArgument.MatchString(argument.Value) { // walk visits the argument too
			command += " " + argument.Value
		}
	}
	for _, m := range passwordArgument.FindAllStringSubmatch(command, -1) {
		if !isOrdinary(m[1]) {
			found = append(found, Literal{Name: field, Value: m[1]})
		}
	}
	if len(found) == 0 && node.Kind == yaml.ScalarNode {
		return findEmbedded(field, command)
	}
	return found
}

// SecretFiles returns the paths in the section secrets of a compose file.
func SecretFiles(name, text string) (paths []string) {
	for _, document := range parseYAML(name, text) {
		walk(document, nil, func(keys []string, node *yaml.Node) {
			if len(keys) == 3 && keys[0] == "secrets" && keys[2] == "file" {
				paths = append(paths, path.Clean(node.Value))
			}
		})
	}
	return paths
}
