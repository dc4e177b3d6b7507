package review

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// addClusterChanges adds the changed settings of cluster.yaml.
func (r *Review) addClusterChanges(c *signing.Comparison) error {
	if len(c.Files) == 0 {
		return nil
	}
	after, err := r.addSettings(c.Source, c.Files[0])
	if err != nil {
		return err
	}
	if _, err := desired.ParseClusterWith(after, desired.Options{Strict: true}); err != nil {
		r.Invalid, r.Changes = err.Error(), []Change{}
	}
	for _, change := range r.Changes {
		section, _, _ := strings.Cut(change.Field, ".")
		switch {
		case slices.Contains(signing.KnownGuardedSections(), section), section == "dashboard":
			r.Dangers = append(r.Dangers, "the section "+section+" changes, which controls access to the nodes or their data")
		case section == "nodes" && change.New == string(desired.NodeRemoved):
			r.Dangers = append(r.Dangers, change.String())
		}
	}
	r.Dangers = slices.Compact(r.Dangers)
	return nil
}

// addPolicyChanges adds the changed settings of trust.yaml, and the keys that gain rights.
func (r *Review) addPolicyChanges(c *signing.Comparison) error {
	after, err := signing.LoadTrust(c.Source, c.Head)
	if err != nil {
		r.Invalid = err.Error()
		return nil
	}
	before, err := signing.LoadTrust(c.Source, c.Base)
	if err != nil {
		before = &signing.Trust{}
	}
	for _, signer := range after.Signers {
		at := slices.IndexFunc(before.Signers, func(s signing.Signer) bool { return s.Name == signer.Name })
		if at >= 0 && before.Signers[at].Class != signer.Class {
			r.Dangers = append(r.Dangers, "the class of signer "+signer.Name+" changes")
		}
		for _, key := range signer.Keys {
			if at < 0 || !slices.ContainsFunc(before.Signers[at].Keys, func(k signing.Key) bool { return k.Fingerprint == key.Fingerprint }) {
				r.Dangers = append(r.Dangers, fmt.Sprintf("the new key %s signs as %s; confirm the fingerprint with its owner", key.Fingerprint, signer.Name))
			}
		}
	}
	r.Dangers = append(r.Dangers, NewImageGrants(before, after)...)
	if len(c.Files) > 0 && c.Files[0].Path == "trust.yaml" {
		if _, err := r.addSettings(c.Source, c.Files[0]); err != nil {
			return err
		}
	}
	r.addSignersSummary(before, after)
	for _, change := range r.Changes {
		section, _, _ := strings.Cut(change.Field, ".")
		if text, found := policyDangers[section]; found && !slices.Contains(r.Dangers, text) {
			r.Dangers = append(r.Dangers, text)
		}
	}
	return nil
}

// policyDangers describes the sections of trust.yaml that grant rights.
var policyDangers = map[string]string{
	"root":                "the root signers or their threshold change",
	"revoked":             "the revoked keys change",
	"rules":               "the approval rules change",
	"allow":               "the privileges of deployments change",
	"cluster_sections":    "the signers of guarded sections of cluster.yaml change",
	"emergency_approvals": "the number of approvals for maintenance, scaling and rollbacks changes",
	"rollback_approvals":  "the number of approvals for a rollback changes",
	"downgrade_approvals": "the number of approvals changes that can start an old image on a web service's present data",
	"combine_approvals":   "combine_approvals changes, which lets separately reviewed changes run together without a new approval",
	"cloud_metadata":      "the access of containers to the cloud's metadata service changes",
	"service_names":       "the environment in which names such as db.shop resolve changes",
	"history":             "the commits that need a signature change",
	"merges_approve":      "the effect of a signed merge changes",
}

// addSettings adds the values that differ between two versions of a YAML file, and returns the new version.
func (r *Review) addSettings(src signing.Source, file signing.FileChange) (data []byte, err error) {
	var settings [2]map[string]setting
	hasAnchors := false
	for i, version := range []signing.FileVersion{file.Old, file.New} {
		if data, err = readFile(src, version); err != nil {
			return nil, fmt.Errorf("read %s: %w", file.Path, err)
		}
		settings[i] = flatten(data)
		hasAnchors = hasAnchors || slices.Contains(data, '&')
	}
	all := maps.Clone(settings[0])
	maps.Copy(all, settings[1])
	for _, field := range slices.Sorted(maps.Keys(all)) {
		if before, after := settings[0][field].value, settings[1][field].value; before != after {
			change := desired.FieldChange{Field: field, Old: hideEncrypted(before), New: hideEncrypted(after), Private: true}
			r.Changes = append(r.Changes, Change{
				FieldChange: change, IsInDiff: !hasAnchors, Redundant: all[field].isListedSigner,
			})
		}
	}
	return data, nil
}

func hideEncrypted(value string) string {
	if strings.Contains(value, "BEGIN AGE ENCRYPTED FILE") {
		return "(encrypted)"
	}
	return value
}

// setting is a value of a YAML document.
type setting struct {
	value          string
	isListedSigner bool // the value is part of a list of signers
}

// flatten returns the scalars of a YAML document by their paths, such as "rules.0.approvals". A list of signers is
// also one value. It returns an empty map for an invalid document.
func flatten(data []byte) map[string]setting {
	settings := map[string]setting{}
	var visit func(path string, value any, inSigners bool)
	visit = func(path string, value any, inSigners bool) {
		switch value := value.(type) {
		case map[string]any:
			for key, child := range value {
				visit(strings.TrimPrefix(path+"."+key, "."), child, inSigners)
			}
		case []any:
			if strings.HasSuffix(path, ".signers") {
				settings[path] = setting{value: strings.ReplaceAll(strings.Trim(fmt.Sprint(value), "[]"), " ", ", ")}
				inSigners = true
			}
			for i, child := range value {
				visit(fmt.Sprintf("%s.%d", path, i), child, inSigners)
			}
		default:
			settings[path] = setting{value: fmt.Sprint(value), isListedSigner: inSigners}
		}
	}
	var document map[string]any
	if yaml.Unmarshal(data, &document) == nil { // the decoder limits the expansion of aliases
		visit("", document, false)
	}
	return settings
}
