package readers

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/desired/sops"
	"github.com/jaco-sh/jaco/signing"
)

// ConfigFile is the configuration of the program sops. It uses the nearest such file at or above its working directory.
const ConfigFile = ".sops.yaml"

// Limits for a ConfigCheck, because people without a key can push.
const (
	maxEntries     = 500_000 // files and folders, in all trees together
	maxConfigBytes = 4 << 20 // of all configuration files together
	maxWarnings    = 10
	maxNamedUnits  = 1000
)

var errTooLarge = errors.New("the repository has too many files, or too much sops configuration")

// ConfigCheck finds the keys to which sops would encrypt a new secret, although they are neither a signer's nor a
// deployment's, and no approved file lists them.
type ConfigCheck struct {
	Source   signing.Source
	Position signing.Position
	Trust    *signing.Trust // the policy in force
	// Recipient returns the age recipient of a deployment.
	Recipient func(deployment string) (string, error)

	entries, configBytes int
	// named holds the folders in deployments/ that the rules mention.
	named map[string]bool
}

// listing is a key in a configuration file.
type listing struct{ file, key string }

// Warnings checks every configuration file of a commit, which need not be approved.
func (c *ConfigCheck) Warnings(head signing.Hash) (warnings []string) {
	unknown, err := c.listings(head)
	if err == nil {
		unknown, err = c.withoutKnown(unknown)
	}
	if err != nil {
		return []string{fmt.Sprintf("the keys in %s were not checked: %v\nRead those files before you encrypt with sops.", ConfigFile, err)}
	}
	for _, l := range unknown[:min(len(unknown), maxWarnings)] {
		warnings = append(warnings, fmt.Sprintf("%.200q lists the key %.100q, which is neither a signer's nor a reader's of an approved secret\n"+
			"Anyone who can push can change that file, and sops would encrypt new secrets to the key. Remove the key unless you know its owner.",
			l.file, fingerprintOf(l.key)))
	}
	return warnings
}

// walk calls visit for each file of a tree whose name matches.
func (c *ConfigCheck) walk(tree signing.Hash, matches func(name string) bool, visit func(name string, data []byte) error) error {
	files := signing.NewTreeFS(c.Source, tree)
	return fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		if c.entries++; c.entries > maxEntries {
			return errTooLarge
		}
		if err != nil || entry.IsDir() || !matches(name) {
			return err
		}
		if !entry.Type().IsRegular() {
			return fmt.Errorf("%.200q is not a regular file", name)
		}
		data, err := fs.ReadFile(files, name)
		if err != nil {
			return err
		}
		return visit(name, data)
	})
}

// listings returns the keys in the rules of all configuration files that are no signer's.
func (c *ConfigCheck) listings(head signing.Hash) (found []listing, err error) {
	commit, err := signing.ReadCommit(c.Source, head)
	if err != nil {
		return nil, err
	}
	c.named = map[string]bool{}
	isConfig := func(name string) bool { return path.Base(name) == ConfigFile }
	err = c.walk(commit.Tree, isConfig, func(name string, data []byte) error {
		if c.configBytes += len(data); c.configBytes > maxConfigBytes {
			return errTooLarge
		}
		keys, err := c.keysOf(data)
		if err != nil {
			return fmt.Errorf("%.200q is not a valid configuration of sops", name)
		}
		for _, key := range keys {
			if Owner(c.Trust, key) == nil {
				found = append(found, listing{name, key})
			}
		}
		return nil
	})
	return found, err
}

var folderInRule = regexp.MustCompile(`deployments/([a-z0-9][a-z0-9-]*)`)

// keysOf returns the keys of the rules that can apply to this cluster's files.
func (c *ConfigCheck) keysOf(data []byte) ([]string, error) {
	var config struct {
		Rules []struct {
			PathRegex string         `yaml:"path_regex"`
			Settings  map[string]any `yaml:",inline"`
		} `yaml:"creation_rules"`
	}
	if err := yaml.Unmarshal(data, &config); err != nil {
		return nil, err
	}
	keys := map[string]bool{}
	for _, rule := range config.Rules {
		if c.isForOtherCluster(rule.PathRegex) {
			continue
		}
		for _, match := range folderInRule.FindAllStringSubmatch(rule.PathRegex, -1) {
			c.named[match[1]] = true
		}
		addKeys(keys, rule.Settings)
	}
	return slices.Sorted(maps.Keys(keys)), nil
}

// otherSetting matches the settings of a rule or of a cloud key that name no key.
var otherSetting = regexp.MustCompile(`_(regex|suffix)$|^(aws_profile|context|role|version)$`)

// addKeys adds every string of a YAML value, so that it also finds the keys in groups, and the kinds of keys that later
// versions of sops add.
func addKeys(keys map[string]bool, value any) {
	switch v := value.(type) {
	case map[string]any:
		for name, item := range v {
			if !otherSetting.MatchString(name) {
				addKeys(keys, item)
			}
		}
	case []any:
		for _, item := range v {
			addKeys(keys, item)
		}
	case string:
		for key := range strings.SplitSeq(v, ",") {
			if key = Normalize(key); key != "" {
				keys[key] = true
			}
		}
	case map[any]any:
		for _, item := range v {
			addKeys(keys, item)
		}
	}
}

// isForOtherCluster reports whether an expression matches only paths in an environment that this cluster does not run.
func (c *ConfigCheck) isForOtherCluster(pathRegex string) bool {
	parsed, err := syntax.Parse(pathRegex, syntax.Perl)
	if err != nil {
		return false
	}
	required := []*syntax.Regexp{parsed}
	if parsed.Op == syntax.OpConcat {
		required = parsed.Sub
	}
	for _, environment := range c.Trust.Environments {
		namesIt := func(r *syntax.Regexp) bool {
			return r.Op == syntax.OpLiteral && strings.Contains(string(r.Rune), "env/"+environment+"/")
		}
		if !slices.Contains(c.Position.Environments, environment) && slices.ContainsFunc(required, namesIt) {
			return true
		}
	}
	return false
}

// withoutKnown removes the keys of approved readers and of deployments.
func (c *ConfigCheck) withoutKnown(unknown []listing) ([]listing, error) {
	units := slices.Sorted(maps.Keys(c.Position.Units))
	isEncrypted := func(name string) bool { _, ok := sops.FormatOf(name); return ok && path.Base(name) != ConfigFile }
	for _, unit := range units {
		tree := c.Position.Units[unit].Tree
		if len(unknown) == 0 || tree.IsZero() || unit == signing.ClusterUnit || unit == signing.TrustUnit {
			continue
		}
		err := c.walk(tree, isEncrypted, func(name string, data []byte) error {
			if file, err := sops.Parse(name, data); err == nil {
				listed := Listed(file)
				unknown = slices.DeleteFunc(unknown, func(l listing) bool {
					return slices.Contains(listed, l.key) || !isAgeRecipient(l.key) && file.HasOtherKeys() && strings.Contains(string(data), l.key)
				})
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	named := slices.Sorted(maps.Keys(c.named))
	for _, folder := range named[:min(len(named), maxNamedUnits)] {
		for _, environment := range append([]string{""}, c.Position.Environments...) {
			units = append(units, signing.UnitName(c.Position.Environments, folder, environment))
		}
	}
	slices.Sort(units)
	for _, unit := range slices.Compact(units) {
		if !slices.ContainsFunc(unknown, func(l listing) bool { return strings.HasPrefix(l.key, "age1") }) {
			break
		}
		if own, err := c.Recipient(unit); err == nil { // a rule may name an invalid deployment
			unknown = slices.DeleteFunc(unknown, func(l listing) bool { return l.key == own })
		}
	}
	return unknown, nil
}

func isAgeRecipient(key string) bool {
	return strings.HasPrefix(key, "age1") || strings.HasPrefix(key, "ssh-")
}
