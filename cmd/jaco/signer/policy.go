package signer

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/cluster/readers"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/composeedit"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/signing"
)

// policyEdit prepares the changes of trust.yaml and keys/ in a clone.
type policyEdit struct {
	dir      string // the root of the clone
	userKey  string // the fingerprint of the user's signing key, or ""
	text     []byte // trust.yaml in the working tree
	keyFiles map[string][]byte

	inForce       fleet.Policy // as far as the clone shows; the same as before if HEAD has no policy
	before, after *signing.Trust
	changes       []cli.FileChange
}

func openPolicyEdit(ctx context.Context, global *cli.Flags, dir string) (*policyEdit, error) {
	repo, err := cli.OpenClone(ctx, dir, nil)
	if err != nil {
		return nil, err
	}
	defer func() { _ = repo.Close() }() // it is only read
	p := &policyEdit{userKey: repo.ConfiguredKey(ctx)}
	if p.dir, err = repo.Output(ctx, "rev-parse", "--show-toplevel"); err != nil {
		return nil, err
	}
	if _, err := localgit.ReadID(ctx, dir, "rev-parse", "--verify", "--quiet", "@{upstream}"); err == nil {
		if _, err := repo.Output(ctx, "merge-base", "--is-ancestor", "@{upstream}", "HEAD"); err != nil {
			return nil, refuseEdit("the clone is behind its upstream branch", "Run git pull, and then this command again.")
		}
	}
	if p.text, err = os.ReadFile(filepath.Join(p.dir, cli.TrustFile)); err != nil {
		return nil, cli.WithHint(err, "Run the command in your clone of the fleet repository, or pass --repo DIRECTORY.")
	}
	if p.before, p.keyFiles, err = p.parse(p.text); err != nil {
		return nil, refuseEdit(err.Error(), "Fix trust.yaml, and run the command again.")
	}
	if p.inForce, err = policyInForce(ctx, global, repo); err != nil {
		p.inForce = fleet.Policy{Trust: p.before}
	}
	p.after = p.before
	return p, nil
}

// policyInForce returns the policy in force at HEAD. It asks a node only if the clone lacks the approvals of HEAD's trust.yaml.
func policyInForce(ctx context.Context, global *cli.Flags, repo *cli.Clone) (fleet.Policy, error) {
	name, _ := repo.Output(ctx, "branch", "--show-current") // empty for a detached HEAD
	branch, err := repo.BranchAt(ctx, name, repo.Commit)
	if err != nil {
		return fleet.Policy{}, err
	}
	policy, err := branch.Policy()
	if err != nil || policy.Unverified == nil {
		return policy, err
	}
	branch.Node = cli.NodePosition(ctx, global)
	if onNode, err := branch.Policy(); err == nil && onNode.Digest == policy.Unverified.Digest {
		return onNode, nil
	}
	return policy, nil
}

// parse reads a policy with the key files as they will be after the changes. It also returns those files.
func (p *policyEdit) parse(text []byte) (*signing.Trust, map[string][]byte, error) {
	files := map[string][]byte{}
	trust, err := signing.ParseTrust(text, func(path string) (data []byte, err error) {
		if at := slices.IndexFunc(p.changes, func(c cli.FileChange) bool { return c.Path == path }); at >= 0 {
			data = p.changes[at].Data
		} else {
			data, err = os.ReadFile(filepath.Join(p.dir, path))
		}
		files[path] = data
		return data, err
	})
	return trust, files, err
}

// finish raises the version of an edited trust.yaml, validates it, and removes the key files that it no longer uses.
func (p *policyEdit) finish(text []byte) error {
	text, err := composeedit.SetTrustVersion(text, max(p.before.Version, p.inForce.Newest().Version+1))
	if err != nil {
		return fmt.Errorf("edit trust.yaml: %w", err)
	}
	after, used, err := p.parse(text)
	if err != nil {
		return fmt.Errorf("%w, because the new policy would be invalid: %w", errUnchanged, err)
	}
	p.after, p.changes = after, append(p.changes, cli.FileChange{Path: cli.TrustFile, Data: text})
	for _, path := range slices.Sorted(maps.Keys(p.keyFiles)) {
		if _, isUsed := used[path]; !isUsed {
			p.changes = append(p.changes, cli.FileChange{Path: path, Remove: true})
		}
	}
	return nil
}

func findSigner(trust *signing.Trust, name string) *signing.Signer {
	if at := slices.IndexFunc(trust.Signers, func(s signing.Signer) bool { return s.Name == name }); at >= 0 {
		return &trust.Signers[at]
	}
	return nil
}

// ownerOf returns the signer who has a key, or "".
func ownerOf(trust *signing.Trust, fingerprint string) string {
	for _, s := range trust.Signers {
		if slices.ContainsFunc(s.Keys, func(k signing.Key) bool { return k.Fingerprint == fingerprint }) {
			return s.Name
		}
	}
	return ""
}

// add adds a signer, or the parts of the request that an existing signer lacks.
func (p *policyEdit) add(name string, key signerKey, root bool) (err error) {
	exists := findSigner(p.before, name) != nil
	for _, k := range key.keys {
		switch owner := ownerOf(p.before, k.Fingerprint); {
		case owner != "" && owner != name:
			return refuseEdit(fmt.Sprintf("key %s belongs to %s", k.Fingerprint, owner), "Each person needs their own key.")
		case owner == "" && exists:
			return refuseEdit(name+" is already a signer, with another key",
				"Choose another name. To replace a key, see docs/security/incidents.md#a-signing-key-is-lost.")
		}
	}
	text := p.text
	if exists {
		p.recordAgeKey(name, key.age)
	} else if text, err = p.addEntry(name, key); err != nil {
		return err
	}
	if root && !slices.Contains(p.before.Root, name) {
		if text, err = composeedit.AddRootSigner(text, name); err != nil {
			return fmt.Errorf("edit trust.yaml: %w", err)
		}
	}
	if len(p.changes) > 0 || !bytes.Equal(text, p.text) {
		if err := p.finish(text); err != nil {
			return err
		}
	}
	if !readers.CanSign(p.after, findSigner(p.after, name), time.Now()) {
		return refuseEdit("the key of "+name+" is revoked or has expired", "Ask for a new key.")
	}
	return nil
}

// addEntry adds the key file of a new signer, and returns trust.yaml with the signer's entry.
func (p *policyEdit) addEntry(name string, key signerKey) ([]byte, error) {
	file := cli.FileChange{Path: key.fileName(name), Data: key.material, IsNew: true}
	if old, err := os.ReadFile(filepath.Join(p.dir, file.Path)); err == nil {
		if !slices.Equal(strings.Fields(string(old)), strings.Fields(string(key.material))) {
			return nil, refuseEdit(file.Path+" exists, and has another key", "Choose another name, or delete the file if trust.yaml does not use it.")
		}
		file.IsNew = false
	}
	if key.age != "" {
		file.Data = slices.Concat(file.Data, []byte(signing.AgeKeyComment+key.age+"\n"))
	}
	p.changes = append(p.changes, file)
	text, err := composeedit.AddSigner(p.text, name, file.Path)
	if err != nil {
		return nil, fmt.Errorf("edit trust.yaml: %w", err)
	}
	return text, nil
}

// recordAgeKey appends an age key to an existing signer's key file, so that a removal finds it.
func (p *policyEdit) recordAgeKey(name, age string) {
	if files := p.ownKeyFiles(name); age != "" && len(files) > 0 && !p.readingKeys(name).has(age) {
		data := strings.TrimSpace(string(p.keyFiles[files[0]])) + "\n" + signing.AgeKeyComment + age + "\n"
		p.changes = append(p.changes, cli.FileChange{Path: files[0], Data: []byte(data)})
	}
}

// ownKeyFiles returns the files that hold only an existing signer's keys.
func (p *policyEdit) ownKeyFiles(name string) (paths []string) {
	for _, path := range slices.Sorted(maps.Keys(p.keyFiles)) {
		if keys, err := signing.ParseKeys(p.keyFiles[path]); err == nil && ownerOf(p.before, keys[0].Fingerprint) == name {
			paths = append(paths, path)
		}
	}
	return paths
}

// readingKeys returns an existing signer's signing keys and recorded age keys.
func (p *policyEdit) readingKeys(name string) (keys readingKeys) {
	if s := findSigner(p.before, name); s != nil {
		keys = readingKeys{signing: s.Keys, recipients: slices.Clone(s.AgeKeys)}
	}
	return keys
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
	if findSigner(p.before, name) == nil {
		var names []string
		for _, s := range p.before.Signers {
			names = append(names, s.Name)
		}
		return refuseEdit(fmt.Sprintf("trust.yaml has no signer %q", name),
			"The signers are "+strings.Join(names, ", ")+". To remove a former signer from the secrets, add --age KEY.")
	}
	quorums, err := composeedit.Quorums(p.text)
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
		return fmt.Errorf("%w, because too few signers would be left without %s:\n  %s\n%s\nThen run this command again, and commit the edits together", errUnchanged,
			name, strings.Join(problems, "\n  "), strings.Join(slices.Compact(fixes), "\n"))
	}
	text, err := composeedit.RemoveSigner(p.text, name)
	if err != nil {
		return fmt.Errorf("edit trust.yaml: %w", err)
	}
	return p.finish(text)
}

// checkQuorumWithout describes why a quorum could not be met without a signer, or returns "". Signers with only revoked or
// expired keys do not count.
func (p *policyEdit) checkQuorumWithout(q composeedit.Quorum, name string) (problem, fix string) {
	listed := q.Signers
	if listed == nil && q.Field == "cluster_sections" {
		listed = p.before.Root
	}
	left, isEligible := 0, false
	for i := range p.before.Signers {
		s := &p.before.Signers[i]
		switch eligible := slices.Contains(listed, s.Name) || listed == nil && s.Class == signing.Person; {
		case eligible && s.Name == name:
			isEligible = true
		case eligible && readers.CanSign(p.before, s, time.Now()):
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
