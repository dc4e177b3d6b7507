package signer

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster/readers"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/composeedit"
	"github.com/jaco-sh/jaco/cmd/jaco/policyedit"
	"github.com/jaco-sh/jaco/cmd/jaco/secretfile"
	"github.com/jaco-sh/jaco/cmd/scaffold"
	"github.com/jaco-sh/jaco/signing"
)

// policyEdit adds and removes signers in the trust policy of a clone.
type policyEdit struct {
	*policyedit.Edit
	addedSettings []scaffold.Setting
}

func openPolicyEdit(ctx context.Context, global *cli.Flags, dir string) (*policyEdit, error) {
	edit, err := policyedit.Open(ctx, global, dir)
	return &policyEdit{Edit: edit}, err
}

func findSigner(trust *signing.Trust, name string) *signing.Signer {
	if at := slices.IndexFunc(trust.Signers, func(s signing.Signer) bool { return s.Name == name }); at >= 0 {
		return &trust.Signers[at]
	}
	return nil
}

// add adds a signer, or the parts of the request that an existing signer lacks.
func (p *policyEdit) add(name string, key signerKey, root bool) (err error) {
	if err := p.checkOwner(name, key); err != nil {
		return err
	}
	text := p.Text
	if findSigner(p.Before, name) != nil {
		p.recordAgeKey(name, key.age)
	} else if text, err = p.addEntry(name, key, signing.Person); err != nil {
		return err
	}
	if root && !slices.Contains(p.Before.Root, name) {
		if text, err = composeedit.AddRootSigner(text, name); err != nil {
			return fmt.Errorf("edit trust.yaml: %w", err)
		}
	}
	if len(p.Changes) > 0 || !bytes.Equal(text, p.Text) {
		if err := p.Finish(text); err != nil {
			return err
		}
	}
	if !readers.CanSign(p.After, findSigner(p.After, name), time.Now()) {
		return policyedit.Refuse("the key of "+name+" is revoked or has expired", "Ask for a new key.")
	}
	return nil
}

// checkOwner returns an error if the key belongs to another signer, or the signer has another key.
func (p *policyEdit) checkOwner(name string, key signerKey) error {
	for _, k := range key.keys {
		switch owner := policyedit.OwnerOf(p.Before, k.Fingerprint); {
		case owner != "" && owner != name:
			return policyedit.Refuse(fmt.Sprintf("key %s belongs to %s", k.Fingerprint, owner), "Each signer needs their own key.")
		case owner == "" && findSigner(p.Before, name) != nil:
			return policyedit.Refuse(name+" is already a signer, with another key",
				"Choose another name. To replace a key, see docs/security/incidents.md#a-signing-key-is-lost.")
		}
	}
	return nil
}

// addEntry adds the key file of a new signer, and returns trust.yaml with the signer's entry and any new approval settings.
func (p *policyEdit) addEntry(name string, key signerKey, class signing.Class) ([]byte, error) {
	file := cli.FileChange{Path: key.fileName(name), Data: key.material, IsNew: true}
	if old, err := p.ReadFile(file.Path); err == nil {
		if !slices.Equal(strings.Fields(string(old)), strings.Fields(string(key.material))) {
			return nil, policyedit.Refuse(file.Path+" exists, and has another key", "Choose another name, or delete the file if trust.yaml does not use it.")
		}
		file.IsNew = false
	}
	if key.age != "" {
		file.Data = slices.Concat(file.Data, []byte(signing.AgeKeyComment+key.age+"\n"))
	}
	p.Changes = append(p.Changes, file)
	text, err := composeedit.AddSigner(p.Text, name, file.Path, class)
	if err == nil {
		text, p.addedSettings, err = addSettings(text, p.Before, class)
	}
	if err != nil {
		return nil, fmt.Errorf("edit trust.yaml: %w", err)
	}
	return text, nil
}

// inForceWith returns the policy in force plus a new person, without the clone's other uncommitted edits. It returns nil if
// the committed policy is not in force.
func (p *policyEdit) inForceWith(cluster *secretfile.Cluster, name string, key signerKey) *signing.Trust {
	text, _ := cluster.Committed(cli.TrustFile) // a missing file is invalid
	committed, _, err := p.Parse(text)
	if err != nil || committed.Digest != cluster.Trust.Digest || findSigner(committed, name) != nil {
		return nil
	}
	if text, err = composeedit.AddSigner(text, name, key.fileName(name), signing.Person); err != nil {
		return nil
	}
	trust, _, _ := p.Parse(text) // nil if it is invalid
	return trust
}

// recordAgeKey appends an age key to an existing signer's key file, so that a removal finds it.
func (p *policyEdit) recordAgeKey(name, age string) {
	if files := p.ownKeyFiles(name); age != "" && len(files) > 0 && !p.readingKeys(name).has(age) {
		data := strings.TrimSpace(string(p.KeyFiles[files[0]])) + "\n" + signing.AgeKeyComment + age + "\n"
		p.Changes = append(p.Changes, cli.FileChange{Path: files[0], Data: []byte(data)})
	}
}

// ownKeyFiles returns the files that hold only an existing signer's keys.
func (p *policyEdit) ownKeyFiles(name string) (paths []string) {
	for _, path := range slices.Sorted(maps.Keys(p.KeyFiles)) {
		if keys, err := signing.ParseKeys(p.KeyFiles[path]); err == nil && policyedit.OwnerOf(p.Before, keys[0].Fingerprint) == name {
			paths = append(paths, path)
		}
	}
	return paths
}

// readingKeys returns an existing signer's signing keys and recorded age keys.
func (p *policyEdit) readingKeys(name string) (keys readingKeys) {
	if s := findSigner(p.Before, name); s != nil {
		keys = readingKeysOf(s)
	}
	return keys
}

func readingKeysOf(s *signing.Signer) readingKeys {
	return readingKeys{signing: s.Keys, recipients: slices.Clone(s.AgeKeys)}
}

// recipientsOf returns the keys to which a signer's secrets are encrypted. An age key takes the place of the SSH keys.
func (p *policyEdit) recipientsOf(name string, key signerKey) []string {
	if key.age != "" {
		return []string{key.age}
	}
	if recorded := slices.Concat(p.readingKeys(name).recipients, recordedAgeKeys(key.material)); len(recorded) > 0 {
		return slices.Compact(slices.Sorted(slices.Values(recorded)))
	}
	return sshRecipients(key.material)
}

// remove removes a signer, unless too few signers would be left for a quorum.
func (p *policyEdit) remove(name string) error {
	if findSigner(p.Before, name) == nil {
		var names []string
		for _, s := range p.Before.Signers {
			names = append(names, s.Name)
		}
		return policyedit.Refuse(fmt.Sprintf("trust.yaml has no signer %q", name),
			"The signers are "+strings.Join(names, ", ")+". To remove a former signer from the secrets, add --age KEY.")
	}
	quorums, err := composeedit.Quorums(p.Text)
	if err != nil {
		return fmt.Errorf("read trust.yaml: %w", err)
	}
	var problems, fixes []string
	for _, q := range quorums {
		if problem, fix := p.checkQuorumWithout(q, name); problem != "" {
			problems, fixes = append(problems, problem), append(fixes, fix)
		}
	}
	if len(problems) > 0 {
		return fmt.Errorf("%w, because too few signers would be left without %s:\n  %s\n%s\nThen run this command again, and commit the edits together", policyedit.ErrUnchanged,
			name, strings.Join(problems, "\n  "), strings.Join(slices.Compact(fixes), "\n"))
	}
	text, err := composeedit.RemoveSigner(p.Text, name)
	if err != nil {
		return fmt.Errorf("edit trust.yaml: %w", err)
	}
	return p.Finish(text)
}

// checkQuorumWithout describes why a quorum could not be met without a signer, or returns "". Signers with only revoked or
// expired keys do not count.
func (p *policyEdit) checkQuorumWithout(q composeedit.Quorum, name string) (problem, fix string) {
	listed := q.Signers
	if listed == nil && q.Field == "cluster_sections" {
		listed = p.Before.Root
	}
	left, isEligible := 0, false
	for i := range p.Before.Signers {
		s := &p.Before.Signers[i]
		switch eligible := slices.Contains(listed, s.Name) || listed == nil && s.Class == signing.Person; {
		case eligible && s.Name == name:
			isEligible = true
		case eligible && readers.CanSign(p.Before, s, time.Now()):
			left++
		}
	}
	if !isEligible || left >= q.Need {
		return "", ""
	}
	fix, setting := "Add a signer with `jaco bootstrap signer add NAME KEYFILE`", "approvals"
	if q.Field == "root" {
		fix, setting = "Add a root signer with `jaco bootstrap signer add NAME KEYFILE --root`", "root.threshold"
	} else if q.Signers != nil {
		fix = fmt.Sprintf("List another signer in line %d", q.Line)
	}
	if left > 0 {
		fix += fmt.Sprintf(", or set %s to %d", setting, left)
	}
	return fmt.Sprintf("trust.yaml:%d (%s) needs %d, and %d could sign", q.Line, q.Field, q.Need, left), fix + "."
}
