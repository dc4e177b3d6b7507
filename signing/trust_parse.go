package signing

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/desired/limit"
	"github.com/jaco-sh/jaco/desired/yamlhint"
)

// Limits of a trust policy.
const (
	maxSigners  = 1_000
	maxKeys     = 4_000
	maxKeySize  = 256 << 10 // bytes of one key file
	maxRules    = 500
	maxPatterns = 2_000
	maxRevoked  = 1_000
)

// ParseTrust parses a trust.yaml. Unknown and unsupported fields are errors, which have the form
// "trust.yaml:LINE: …". The callback "file" receives the repository path of a key file, and must
// return that file's content from the same commit.
func ParseTrust(data []byte, file func(path string) ([]byte, error)) (*Trust, error) {
	trust, err := parseTrust(data, file)
	if err != nil {
		if hint, found := yamlhint.Space(data); found {
			return nil, fmt.Errorf("%w; %s", err, hint.Message)
		}
	}
	return trust, err
}

func parseTrust(data []byte, file func(path string) ([]byte, error)) (*Trust, error) {
	root, err := readYAML(data)
	if err != nil {
		return nil, err
	}
	r := trustReader{
		file:   file,
		files:  make(map[string][]byte),
		keyAt:  make(map[string]int),
		rootAt: root.Line,
		trust: &Trust{
			RootThreshold: 1,
			grants:        make(map[string][]grant),
			imageBots:     make(map[string][]string),
			owners:        make(map[string]int),
			revoked:       make(map[string]int),
			selfRevoked:   make(map[string]bool),
		},
	}
	if err := r.document(root); err != nil {
		return nil, err
	}
	r.trust.Digest = r.digest(data)
	r.checkLimits(len(data), countNodes(root))
	return r.trust, nil
}

// trustReader holds the state for parsing one Trust.
type trustReader struct {
	trust        *Trust
	file         func(path string) ([]byte, error)
	files        map[string][]byte // key files read, by path
	keyAt        map[string]int    // fingerprint to the line that lists it
	keys         int
	patterns     int
	allowEntries int
	rootAt       int
}

// document reads the top-level fields of trust.yaml. It reads "signers" first, because "root" and
// "rules" refer to the signers.
func (r *trustReader) document(n *yaml.Node) error {
	top, err := fields(n, trustFile, trustSchema.Names()...)
	if err != nil {
		return err
	}
	for _, name := range trustSchema.Required {
		if top[name] == nil {
			return trustError(r.rootAt, "field %q is missing", name)
		}
	}
	if r.trust.Version, err = number(top["version"], "version"); err != nil {
		return err
	}
	if err := r.settings(top); err != nil {
		return err
	}
	if err := r.environments(top["environments"]); err != nil {
		return err
	}
	if err := r.clusters(top["clusters"]); err != nil {
		return err
	}
	if err := r.reserved(top["reserved"]); err != nil {
		return err
	}
	if err := r.signers(top["signers"]); err != nil {
		return err
	}
	if err := r.root(top["root"]); err != nil {
		return err
	}
	if err := r.rules(top["rules"]); err != nil {
		return err
	}
	if err := r.clusterSections(top["cluster_sections"]); err != nil {
		return err
	}
	if err := r.allow(top["allow"]); err != nil {
		return err
	}
	return r.revocations(top["revoked"])
}

// signers reads the signers and their keys into one keyring.
func (r *trustReader) signers(n *yaml.Node) error {
	err := eachField(n, "signers", func(name, value *yaml.Node) error {
		if len(r.trust.Signers) == maxSigners {
			return trustError(name.Line, "more than %d signers", maxSigners)
		}
		if !isSignerName(name.Value) {
			return trustError(name.Line, "signer %q: expected a name of up to 64 characters (a-z, 0-9, dot, underscore and hyphen) that starts with a letter or digit",
				clip([]byte(name.Value)))
		}
		return r.signer(name, value)
	})
	if err != nil {
		return err
	}
	t := r.trust
	slices.SortFunc(t.Signers, func(a, b Signer) int { return strings.Compare(a.Name, b.Name) })
	var keys []Key
	for i, s := range t.Signers {
		for _, key := range s.Keys {
			t.owners[key.Fingerprint] = i
			if key.revokesItself() {
				t.selfRevoked[key.Fingerprint] = true
			}
			keys = append(keys, key)
		}
	}
	if t.keyring, err = NewKeyring(keys...); err != nil {
		return trustError(n.Line, "signers: %w", err)
	}
	return nil
}

// signer reads one signer.
func (r *trustReader) signer(name, n *yaml.Node) error {
	what := "signer " + name.Value
	f, err := fields(n, what, signerSchema.Names()...)
	if err != nil {
		return err
	}
	s := Signer{Name: name.Value, Class: Person}
	if class := f["class"]; class != nil {
		value, err := choice(class, what+": class", signerSchema.Fields["class"].Enum...)
		if err != nil {
			return err
		}
		s.Class = Class(value)
	}
	if commits := f["commits"]; commits != nil {
		value, err := choice(commits, what+": commits", signerSchema.Fields["commits"].Enum...)
		if err != nil {
			return err
		}
		if s.Class != Forge {
			return trustError(commits.Line, "%s: only a signer with `class: forge` can have the field \"commits\"", what)
		}
		s.Proposes = value == "propose"
	}
	if err := r.imageGrants(&s, f["images"]); err != nil {
		return err
	}
	if until := f["valid_until"]; until != nil {
		when, isDate, err := instant(until, what+": valid_until")
		if err != nil {
			return err
		}
		if isDate {
			when = when.AddDate(0, 0, 1) // the date is inclusive
		}
		s.ValidUntil = when
	}
	if f["keys"] == nil {
		return trustError(name.Line, "%s: field \"keys\" is missing", what)
	}
	if s.Keys, err = r.signerKeys(f["keys"], name.Value); err != nil {
		return err
	}
	s.AgeKeys = r.ageKeys(f["keys"])
	r.trust.Signers = append(r.trust.Signers, s)
	return nil
}

// AgeKeyComment starts a line of a key file that records its owner's age recipient.
const AgeKeyComment = "# age: "

// ageKeys returns the recorded age recipients of a list that signerKeys has accepted.
func (r *trustReader) ageKeys(n *yaml.Node) (recipients []string) {
	nodes, _ := items(n, "")
	for _, node := range nodes {
		name, _ := text(node, "")
		if !strings.HasPrefix(name, keysDir+"/") || strings.Contains(name, "#") || isAllowedSigners(name) {
			continue
		}
		data, _ := r.keyFile(node, name)
		for line := range strings.Lines(string(data)) {
			rest, found := strings.CutPrefix(line, AgeKeyComment)
			if words := strings.Fields(rest); found && len(words) > 0 {
				recipients = append(recipients, strings.Join(words[:min(len(words), 2)], " ")) // without the comment of an SSH key
			}
		}
	}
	return recipients
}

// signerKeys reads a signer's list of keys. Each item is the path of a key file, or an inline key.
func (r *trustReader) signerKeys(n *yaml.Node, signer string) ([]Key, error) {
	what := "signer " + signer
	nodes, err := items(n, what+": keys")
	if err != nil {
		return nil, err
	}
	var keys []Key
	for _, node := range nodes {
		value, err := text(node, what+": key")
		if err != nil {
			return nil, err
		}
		parsed, err := r.keyEntry(node, value, signer)
		if err != nil {
			return nil, err
		}
		for _, key := range parsed {
			if line, listed := r.keyAt[key.Fingerprint]; listed {
				return nil, trustError(node.Line, "%s: key %s is already listed on line %d", what, key.Fingerprint, line)
			}
			r.keyAt[key.Fingerprint] = node.Line
		}
		if r.keys += len(parsed); r.keys > maxKeys {
			return nil, trustError(node.Line, "more than %d keys", maxKeys)
		}
		keys = append(keys, parsed...)
	}
	if len(keys) == 0 {
		return nil, trustError(n.Line, "%s: keys: the list is empty", what)
	}
	return keys, nil
}

// keyEntry returns the keys of one item in a signer's list.
func (r *trustReader) keyEntry(n *yaml.Node, value, signer string) ([]Key, error) {
	what := "signer " + signer
	if !strings.HasPrefix(value, keysDir+"/") {
		keys, err := ParseKeys([]byte(value))
		if err != nil {
			return nil, trustError(n.Line, "%s: key %q: %w", what, clip([]byte(value)), err)
		}
		return keys, nil
	}
	name, principal, chosen := strings.Cut(value, "#")
	data, err := r.keyFile(n, name)
	if err != nil {
		return nil, err
	}
	if !isAllowedSigners(name) {
		if chosen {
			return nil, trustError(n.Line, "%s: key file %q: only allowed_signers files have principals", what, clip([]byte(value)))
		}
		keys, err := ParseKeys(data)
		if err != nil {
			return nil, trustError(n.Line, "%s: key file %s: %w", what, name, err)
		}
		return keys, nil
	}
	if !chosen {
		principal = signer
	}
	keys, err := allowedKeys(name, data, principal)
	if err != nil {
		return nil, trustError(n.Line, "%s: %w", what, err)
	}
	return keys, nil
}

// keyFile reads a key file, whose path starts with keys/. The path must be clean, so that it cannot
// escape that directory.
func (r *trustReader) keyFile(n *yaml.Node, name string) ([]byte, error) {
	ext := path.Ext(name)
	isKeyFile := ext == ".asc" || ext == ".pub" || isAllowedSigners(name)
	if path.Clean(name) != name || !isKeyFile {
		return nil, trustError(n.Line, "key file %q: expected keys/NAME.asc, keys/NAME.pub or keys/allowed_signers", clip([]byte(name)))
	}
	if data, read := r.files[name]; read {
		return data, nil
	}
	data, err := r.file(name)
	if err != nil {
		return nil, trustError(n.Line, "key file %s: %w", name, err)
	}
	if len(data) > maxKeySize {
		return nil, trustError(n.Line, "key file %s has %d bytes, the limit is %d", name, len(data), maxKeySize)
	}
	r.files[name] = data
	return data, nil
}

// root reads the root signers and their threshold.
func (r *trustReader) root(n *yaml.Node) error {
	f, err := fields(n, "root", rootSchema.Names()...)
	if err != nil {
		return err
	}
	if threshold := f["threshold"]; threshold != nil {
		if r.trust.RootThreshold, err = number(threshold, "root: threshold"); err != nil {
			return err
		}
	}
	if f["signers"] == nil {
		return trustError(n.Line, "root: field \"signers\" is missing")
	}
	if r.trust.Root, err = r.names(f["signers"], "root"); err != nil {
		return err
	}
	for _, name := range r.trust.Root {
		if r.trust.signer(name).Class != Person {
			return trustError(f["signers"].Line, "root: %s is a bot or a forge, but root signers must have class person", name)
		}
	}
	if want, have := r.trust.RootThreshold, len(r.trust.Root); want > have {
		return trustError(f["threshold"].Line, "root: threshold %d exceeds the number of root signers (%d), so trust.yaml could never be changed again", want, have)
	}
	return nil
}

// names reads a non-empty list of signer names and returns it sorted. Every name must be defined in
// the top-level field "signers".
func (r *trustReader) names(n *yaml.Node, what string) ([]string, error) {
	names, err := texts(n, what+": signers")
	if err != nil {
		return nil, err
	}
	if len(names) == 0 {
		return nil, trustError(n.Line, "%s: signers: the list is empty", what)
	}
	for i, name := range names {
		if r.trust.signer(name) == nil {
			return nil, trustError(n.Content[i].Line, "%s: %q is not defined under signers", what, clip([]byte(name)))
		}
	}
	slices.Sort(names)
	return names, nil
}

// rules reads the list of rules. Without rules, no deployment can be approved.
func (r *trustReader) rules(n *yaml.Node) error {
	if n == nil {
		return nil
	}
	nodes, err := items(n, "rules")
	if err != nil {
		return err
	}
	if len(nodes) > maxRules {
		return trustError(n.Line, "more than %d rules", maxRules)
	}
	for _, node := range nodes {
		if err := r.rule(node); err != nil {
			return err
		}
	}
	return nil
}

// rule reads one rule.
func (r *trustReader) rule(n *yaml.Node) error {
	f, err := fields(n, "rule", ruleSchema.Names()...)
	if err != nil {
		return err
	}
	if f["paths"] == nil {
		return trustError(n.Line, "rule: field \"paths\" is missing")
	}
	paths, err := texts(f["paths"], "rule: paths")
	if err != nil {
		return err
	}
	if len(paths) == 0 {
		return trustError(f["paths"].Line, "rule: paths: the list is empty")
	}
	if r.patterns += len(paths); r.patterns > maxPatterns {
		return trustError(n.Line, "more than %d patterns", maxPatterns)
	}
	var made rule
	for i, p := range paths {
		parsed, err := parsePattern(p)
		if err != nil {
			return trustError(f["paths"].Content[i].Line, "rule: %w", err)
		}
		made.patterns = append(made.patterns, parsed)
	}
	if made.environments, err = r.environmentList(f["environments"], "rule"); err != nil {
		return err
	}
	if err := r.verifiedIn(&made, f["verified_in"]); err != nil {
		return err
	}
	if err := r.imageTagsBy(&made, f["image_tags_by"], paths); err != nil {
		return err
	}
	if err := r.approvers(&made, f, "rule"); err != nil {
		return err
	}
	r.trust.rules = append(r.trust.rules, made)
	return nil
}

// revocations reads the list of revoked keys. A revoked key need not belong to a signer. Revoking a
// subkey revokes the whole key.
func (r *trustReader) revocations(n *yaml.Node) error {
	if n == nil {
		return nil
	}
	nodes, err := items(n, "revoked")
	if err != nil {
		return err
	}
	if len(nodes) > maxRevoked {
		return trustError(n.Line, "more than %d revoked keys", maxRevoked)
	}
	seen := make(map[string]bool)
	for _, node := range nodes {
		made, err := revocation(node)
		if err != nil {
			return err
		}
		if seen[made.Key] {
			return trustError(node.Line, "revoked: duplicate key %s", made.Key)
		}
		seen[made.Key] = true
		for _, s := range r.trust.Signers {
			for _, key := range s.Keys {
				if key.Names(made.Key) {
					r.trust.revoked[key.Fingerprint] = len(r.trust.Revoked)
				}
			}
		}
		r.trust.Revoked = append(r.trust.Revoked, made)
	}
	return nil
}

// revocation reads one revoked key.
func revocation(n *yaml.Node) (Revocation, error) {
	var made Revocation
	f, err := fields(n, "revoked", revocationSchema.Names()...)
	if err != nil {
		return made, err
	}
	if f["key"] == nil {
		return made, trustError(n.Line, "revoked: field \"key\" is missing")
	}
	if made.Key, err = text(f["key"], "revoked: key"); err != nil {
		return made, err
	}
	if made.Key = canonicalFingerprint(made.Key); made.Key == "" {
		return made, trustError(f["key"].Line, "revoked: key: expected a fingerprint: SHA256:… for SSH, or the full hexadecimal fingerprint for OpenPGP")
	}
	if since := f["since"]; since != nil {
		if made.Since, _, err = instant(since, "revoked: since"); err != nil {
			return made, err
		}
	}
	if compromised := f["compromised"]; compromised != nil {
		if made.Compromised, err = flag(compromised, "revoked: compromised"); err != nil {
			return made, err
		}
	}
	if reason := f["reason"]; reason != nil {
		if made.Reason, err = text(reason, "revoked: reason"); err != nil {
			return made, err
		}
	}
	return made, nil
}

// canonicalFingerprint converts s to the format of Key.Fingerprint. It returns "" if s is invalid,
// so that a mistyped revocation is reported and not silently ignored.
func canonicalFingerprint(s string) string {
	if sum, isSSH := strings.CutPrefix(s, "SHA256:"); isSSH {
		raw, err := base64.RawStdEncoding.Strict().DecodeString(sum)
		if err != nil || len(raw) != sha256.Size {
			return ""
		}
		return s
	}
	s = strings.ReplaceAll(s, " ", "")
	raw, err := hex.DecodeString(s)
	if err != nil || (len(raw) != 20 && len(raw) != 32) {
		return ""
	}
	return strings.ToUpper(s)
}

// isSignerName reports whether the name matches [a-z0-9][a-z0-9._-]*.
func isSignerName(name string) bool {
	const alnum = "abcdefghijklmnopqrstuvwxyz0123456789"
	return name != "" && len(name) <= 64 && strings.IndexByte(alnum, name[0]) >= 0 &&
		strings.Trim(name, alnum+"._-") == ""
}

// digest hashes trust.yaml and then its key files, sorted by name. Each name and each content is
// prefixed with its length.
func (r *trustReader) digest(data []byte) [sha256.Size]byte {
	h := sha256.New()
	add := func(b []byte) {
		h.Write(binary.BigEndian.AppendUint64(nil, uint64(len(b))))
		h.Write(b)
	}
	add([]byte(trustFile))
	add(data)
	for _, name := range slices.Sorted(maps.Keys(r.files)) {
		add([]byte(name))
		add(r.files[name])
	}
	return [sha256.Size]byte(h.Sum(nil))
}

// NearLimits returns a warning for each limit of trust.yaml that the policy has almost reached.
func (t *Trust) NearLimits() limit.Warnings { return t.nearLimits }

// checkLimits records the limits that the parsed policy has almost reached. The parameters size and
// nodes are the file's length and its number of YAML nodes.
func (r *trustReader) checkLimits(size, nodes int) {
	const (
		usePatterns   = "Use patterns to cover several deployments with one entry."
		removeSigners = "Remove the signers and keys that are no longer in use."
	)
	check := func(l limit.Limit, used int) { r.trust.nearLimits.Check(l, trustFile, int64(used)) }
	check(limit.Limit{Of: "file size", Max: maxTrustSize, Bytes: true, Remedy: "Move keys into files below keys/."}, size)
	check(limit.Limit{Of: "YAML nodes", Max: maxTrustNodes, Remedy: usePatterns}, nodes)
	check(limit.Limit{Of: "signers", Max: maxSigners, Remedy: removeSigners}, len(r.trust.Signers))
	check(limit.Limit{Of: "keys", Max: maxKeys, Remedy: removeSigners}, r.keys)
	check(limit.Limit{Of: "rules", Max: maxRules, Remedy: usePatterns}, len(r.trust.rules))
	check(limit.Limit{Of: "path patterns", Max: maxPatterns, Remedy: usePatterns}, r.patterns)
	check(limit.Limit{Of: "entries of allow", Max: maxAllowed, Remedy: "Remove the entries of deployments that no longer exist."}, r.allowEntries)
	check(limit.Limit{Of: "revoked keys", Max: maxRevoked, Remedy: "Remove the oldest revocations, after you have removed their keys from all signers."},
		len(r.trust.Revoked))
	check(limit.Limit{Of: "environments", Max: maxEnvironments, Remedy: "Remove unused environments."}, len(r.trust.Environments))
	check(limit.Limit{Of: "clusters", Max: maxClusters, Remedy: "Remove the clusters that no longer exist."}, len(r.trust.Clusters))
	check(limit.Limit{Of: "reserved domains and port ranges", Max: maxReserved, Remedy: "Use wildcards and ranges."}, r.trust.reserved.count())
}

// countNodes returns the number of nodes in a document that checkNodes has accepted.
func countNodes(n *yaml.Node) int {
	count := 1
	for _, child := range n.Content {
		count += countNodes(child)
	}
	return count
}
