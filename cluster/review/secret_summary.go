package review

import (
	"bytes"
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/readers"
	"github.com/jaco-sh/jaco/desired/sops"
	"github.com/jaco-sh/jaco/signing"
)

// summarizeSecret returns File.Summary for two versions of a file. A version without data does not exist. The
// former policy, which may be nil, names only removed readers.
func summarizeSecret(name string, oldData, newData []byte, trust, former *signing.Trust) string {
	before := parseRegular(name, oldData)
	after := parseRegular(name, newData)
	if before == nil || after == nil {
		return ""
	}
	values := describeValues(before, after)
	if len(oldData) > 0 && len(newData) > 0 {
		hasOnlyNewMAC := values == "" && !bytes.Equal(before.ValuesDigest(), after.ValuesDigest())
		isReordered := !slices.Equal(commonKeys(before, after), commonKeys(after, before))
		hasOtherEnvelope := replacesEntry(before, after) || before.Version() != after.Version()
		if hasOnlyNewMAC || isReordered || hasOtherEnvelope {
			return ""
		}
	}
	var parts []string
	if values != "" {
		parts = append(parts, "values: "+values)
	}
	if gained := onlyIn(after, before); len(gained) > 0 {
		parts = append(parts, "new readers: "+readerNames(gained, "the UNKNOWN key ", trust, nil))
	}
	if lost := onlyIn(before, after); len(lost) > 0 && len(newData) > 0 {
		// A removed colleague has already left the policy, and is no cause for alarm.
		parts = append(parts, "removed readers: "+readerNames(lost, "the key ", trust, former))
	}
	return strings.Join(parts, "; ")
}

// replacesEntry reports whether a reader has another encrypted data key, although a value still uses the old data key.
// That reader may no longer be able to decrypt the file.
func replacesEntry(before, after *sops.File) bool {
	was := before.Ciphertexts()
	now := after.Ciphertexts()
	keepsDataKey := slices.ContainsFunc(after.Keys(), func(key string) bool { return was[key] == now[key] })
	return keepsDataKey && slices.ContainsFunc(after.WrappedKeys(), func(entry sops.WrappedKey) bool {
		return slices.ContainsFunc(before.WrappedKeys(), func(old sops.WrappedKey) bool {
			return old.Recipient == entry.Recipient && old != entry
		})
	})
}

// parseRegular is like sops.ParseRegular, but returns a file without values and readers if there is no data.
func parseRegular(name string, data []byte) *sops.File {
	if len(data) == 0 {
		return &sops.File{}
	}
	return sops.ParseRegular(name, data)
}

// commonKeys returns the keys that both files have, in the order of a.
func commonKeys(a, b *sops.File) []string {
	others := b.Ciphertexts()
	return slices.DeleteFunc(a.Keys(), func(key string) bool { return others[key] == "" })
}

// readerNames lists the signers who have the keys under the policy in force, or else under the former policy, which
// may be nil. The other keys follow in full.
func readerNames(keys []string, unknownPrefix string, trust, former *signing.Trust) string {
	var names, unknown []string
	for _, key := range keys {
		if signer := cmp.Or(readers.Owner(trust, key), readers.Owner(former, key)); signer != nil {
			names = append(names, signer.Name)
		} else {
			unknown = append(unknown, unknownPrefix+key)
		}
	}
	slices.Sort(names)
	return strings.Join(slices.Concat(slices.Compact(names), unknown), ", ")
}

// unnamedAgeKey matches the text that readerNames or readers.Name returns for an age key that no signer has.
var unnamedAgeKey = regexp.MustCompile(`the (?:UNKNOWN )?key (age1[^\s,;]*)`)

// HasUnnamedKeys reports whether the summaries mention an age key, which may be a deployment's.
func (r *Review) HasUnnamedKeys() bool {
	inFile := func(f File) bool { return unnamedAgeKey.MatchString(f.Summary) }
	return slices.ContainsFunc(r.Summary, unnamedAgeKey.MatchString) || slices.ContainsFunc(r.Files, inFile)
}

// NameDeployments replaces the keys of deployments in the summaries with their names, and sets ForeignReader. The map
// must come from a cluster, because anyone who can push could name a key in the repository.
func (r *Review) NameDeployments(namesByKey map[string]string) {
	r.findForeignReader(namesByKey)
	rename := func(text string) string {
		if name, found := namesByKey[unnamedAgeKey.FindStringSubmatch(text)[1]]; found {
			return name
		}
		return text
	}
	for i, sentence := range r.Summary {
		r.Summary[i] = unnamedAgeKey.ReplaceAllStringFunc(sentence, rename)
	}
	for i := range r.Files {
		r.Files[i].Summary = unnamedAgeKey.ReplaceAllStringFunc(r.Files[i].Summary, rename)
	}
	if !r.HasUnnamedKeys() {
		r.Summary = slices.DeleteFunc(r.Summary, func(sentence string) bool { return sentence == recipientHint })
	}
}
