package review

import (
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/readers"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/sops"
	"github.com/jaco-sh/jaco/signing"
)

const recipientHint = "`jaco status recipient DEPLOYMENT` shows whether an age key is the deployment's own"

// addSecretsSummary describes who gains or loses access to encrypted files, and which of their values change. Only the
// policy in force names a new reader, because anyone can propose a policy.
func (r *Review) addSecretsSummary(c *signing.Comparison, trust *signing.Trust) {
	gained, lost := map[string]int{}, map[string]int{}
	var values []string
	for _, change := range c.Files {
		before, after := parseEncrypted(c.Source, change.Path, change.Old), parseEncrypted(c.Source, change.Path, change.New)
		if after != nil {
			r.checkReaders(change.Path, before, after, trust)
		}
		if before == nil && after != nil {
			r.addNewSecret(change.Path, after, trust)
		}
		if before == nil || after == nil {
			continue
		}
		for _, key := range onlyIn(after, before) {
			gained[readers.Name(key, trust)] += len(after.Keys())
		}
		for _, key := range onlyIn(before, after) {
			former, _ := signing.LoadTrust(c.Source, c.Base) // nil if it is invalid
			lost[readers.Name(key, trust, former)] += len(before.Keys())
		}
		if text := describeValues(before, after); text != "" {
			values = append(values, change.Path+": "+text)
		}
	}
	r.Summary = slices.Concat(r.Summary, accessSentences(gained, "can now read"), accessSentences(lost, "can no longer read"), values)
}

func isSOPSChange(change signing.FileChange) bool {
	_, isSOPS := sops.FormatOf(change.Path)
	return isSOPS
}

// parseEncrypted returns nil unless the version exists and is a SOPS file.
func parseEncrypted(src signing.Source, name string, version signing.FileVersion) *sops.File {
	if _, ok := sops.FormatOf(name); !ok {
		return nil
	}
	data, _ := readFile(src, version) // the diff has reported errors
	file, _ := sops.Parse(name, data)
	return file
}

// onlyIn returns the age recipients that a has and b lacks.
func onlyIn(a, b *sops.File) []string {
	others := readers.Listed(b)
	return slices.DeleteFunc(readers.Listed(a), func(key string) bool {
		_, found := slices.BinarySearch(others, key)
		return found
	})
}

// addNewSecret names the readers of a new file.
func (r *Review) addNewSecret(name string, file *sops.File, trust *signing.Trust) {
	var names []string
	for _, key := range readers.Listed(file) {
		names = append(names, readers.Name(key, trust))
	}
	slices.Sort(names)
	r.Summary = append(r.Summary, fmt.Sprintf("%s can read the new file %s", joinWithAnd(slices.Compact(names)), name))
	if slices.ContainsFunc(withoutSigners(readers.Listed(file), trust), isAgeKey) {
		r.Summary = append(r.Summary, recipientHint)
	}
}

// accessSentences returns one sentence for the readers with the same number of secrets.
func accessSentences(secretsByReader map[string]int, verb string) (sentences []string) {
	byCount := map[int][]string{}
	for _, name := range slices.Sorted(maps.Keys(secretsByReader)) {
		byCount[secretsByReader[name]] = append(byCount[secretsByReader[name]], name)
	}
	for _, n := range slices.Sorted(maps.Keys(byCount)) {
		noun := "secrets"
		if n == 1 {
			noun = "secret"
		}
		sentences = append(sentences, fmt.Sprintf("%s %s %d %s", joinWithAnd(byCount[n]), verb, n, noun))
	}
	return sentences
}

func joinWithAnd(names []string) string {
	last := len(names) - 1
	if last < 1 {
		return strings.Join(names, "")
	}
	return strings.Join(names[:last], ", ") + " and " + names[last]
}

// describeValues names the values that differ between two versions of a file, or returns "".
func describeValues(before, after *sops.File) string {
	oldNonces, newNonces := before.Nonces(), after.Nonces()
	oldTexts, newTexts := before.Ciphertexts(), after.Ciphertexts()
	keys := map[string][]string{}
	for _, key := range before.Keys() {
		if _, kept := newNonces[key]; !kept {
			keys["removed"] = append(keys["removed"], key)
		}
	}
	reencrypted := false
	for _, key := range after.Keys() {
		switch nonce, existed := oldNonces[key]; {
		case !existed:
			keys["added"] = append(keys["added"], key)
		case nonce != newNonces[key]:
			keys["changed"] = append(keys["changed"], key)
		case oldTexts[key] != newTexts[key]:
			reencrypted = true
		}
	}
	var parts []string
	for _, verb := range slices.Sorted(maps.Keys(keys)) {
		parts = append(parts, verb+" "+joinWithAnd(keys[verb]))
	}
	if reencrypted {
		parts = append(parts, "encrypted again; only `sops decrypt` can compare the values")
	}
	return strings.Join(parts, "; ")
}

var (
	encryptedValue = regexp.MustCompile(`ENC\[AES256_GCM,data:[A-Za-z0-9+/=]*,iv:[A-Za-z0-9+/=]+,tag:[A-Za-z0-9+/=]+,type:[a-z]+\]`)
	inlineDataKey  = regexp.MustCompile(`-----BEGIN AGE ENCRYPTED FILE-----(\\n[A-Za-z0-9+/=]{1,64})+\\n-----END AGE ENCRYPTED FILE-----(\\n)?`)
	dataKeyLine    = regexp.MustCompile(`^([A-Za-z0-9+/=]{1,64}|-----(BEGIN|END) AGE ENCRYPTED FILE-----)$`)
)

// hideCiphertext replaces the ciphertext in the diff of a SOPS file or of the cluster's settings. Every changed line
// keeps its marker and its plaintext. The lines of one age file become one line.
func hideCiphertext(name, diff string, versions ...[]byte) string {
	_, isSOPS := sops.FormatOf(name)
	if !isSOPS && name != desired.ClusterFile && path.Dir(name) != "clusters" {
		return diff
	}
	label := "(encrypted)"
	if isSOPS {
		label = "(data key)"
	}
	keyLines := map[string]bool{}
	for _, data := range versions {
		for _, armored := range ageFiles(name, data) {
			for line := range strings.SplitSeq(armored, "\n") {
				keyLines[line] = dataKeyLine.MatchString(line)
			}
		}
	}
	var out strings.Builder
	var previous string
	for line := range strings.Lines(diff) {
		if text := strings.TrimSpace(line[1:]); keyLines[text] {
			if line = line[:1] + strings.Replace(line[1:], text, label, 1); line == previous {
				continue
			}
		}
		previous = line
		out.WriteString(inlineDataKey.ReplaceAllString(encryptedValue.ReplaceAllString(line, "(encrypted)"), label))
	}
	return out.String()
}

// ageFiles returns the armored data keys of a SOPS file, or the encrypted values of the cluster's settings.
func ageFiles(name string, data []byte) (armored []string) {
	if _, isSOPS := sops.FormatOf(name); !isSOPS {
		for _, value := range desired.EncryptedValues(data) {
			armored = append(armored, value.Armored)
		}
	} else if file, err := sops.Parse(name, data); err == nil {
		for _, key := range file.WrappedKeys() {
			armored = append(armored, key.Armored)
		}
	}
	return armored
}
