package stackimport

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	yaml "go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/cluster/readers"
	"github.com/jaco-sh/jaco/cmd/jaco/composeedit"
)

// SOPSFile is the configuration of the program sops, at the root of the fleet repository.
const SOPSFile = readers.ConfigFile

// sopsRule is an entry of creation_rules.
type sopsRule struct {
	PathRegex string    `yaml:"path_regex"`
	Age       yaml.Node // a comma-separated string, or a list
}

// hasRecipients reports whether the rule lists all the recipients. An SSH key may be followed by a comment.
func (r *sopsRule) hasRecipients(recipients []string) bool {
	listed := r.Age.Value
	for _, item := range r.Age.Content {
		listed += "," + item.Value
	}
	return !slices.ContainsFunc(recipients, func(recipient string) bool { return !strings.Contains(listed, recipient) })
}

// AddSOPSRules adds a rule to .sops.yaml for each deployment with encrypted files, unless the rule that applies to
// them has all their recipients. The parameter recipients holds the recipients by deployment. The new rules come
// first, because sops uses the first rule that matches. If the file cannot be edited, the rules are added to r.Todo.
func (r *Result) AddSOPSRules(fleet fs.FS, recipients map[string][]string) {
	data, err := fs.ReadFile(fleet, SOPSFile)
	var config struct {
		Rules []sopsRule `yaml:"creation_rules"`
	}
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		err = yaml.Unmarshal(data, &config)
	}
	var lines, overruled []string
	for _, deployment := range slices.Sorted(maps.Keys(recipients)) {
		folder := "deployments/" + deployment + "/"
		needed, overrules := r.needsSOPSRule(config.Rules, folder, recipients[deployment])
		if needed {
			lines = append(lines, "- path_regex: ^"+folder, "  age: "+strconv.Quote(strings.Join(recipients[deployment], ",")))
		}
		if overrules {
			overruled = append(overruled, deployment)
		}
	}
	if len(lines) == 0 {
		return
	}
	if err == nil {
		data, err = composeedit.AddEntries(data, "creation_rules", lines)
	}
	if err != nil {
		r.Todo = append(r.Todo, fmt.Sprintf("cannot edit %s (%v); add these rules at the start of creation_rules:\n%s", SOPSFile, err, strings.Join(lines, "\n")))
		return
	}
	r.Files[SOPSFile] = File{Data: data}
	if len(overruled) > 0 {
		r.Todo = append(r.Todo, fmt.Sprintf("the new rules in %s take precedence over an existing rule for %s; "+
			"to let more people decrypt, add their keys to the new rules and run `sops updatekeys` on each file", SOPSFile, strings.Join(overruled, ", ")))
	}
}

// needsSOPSRule reports whether an encrypted file in a folder has no rule with all the recipients, and whether
// a new rule would then take precedence over an existing rule.
func (r *Result) needsSOPSRule(rules []sopsRule, folder string, recipients []string) (needed, overrules bool) {
	var matched bool
	for file := range r.Files {
		if !strings.HasPrefix(file, folder) || !isEncrypted(file) {
			continue
		}
		first := slices.IndexFunc(rules, func(rule sopsRule) bool {
			matches, _ := regexp.MatchString(rule.PathRegex, file) // sops reports an invalid expression
			return matches
		})
		matched = matched || first >= 0
		needed = needed || first < 0 || !rules[first].hasRecipients(recipients)
	}
	return needed, needed && matched
}
