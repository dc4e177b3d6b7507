package signing

import (
	"path"
	"slices"
	"time"

	"go.yaml.in/yaml/v3"
)

// An image grant is an item of a bot's field "images". It makes that bot's signature enough for one images.env, in
// addition to the rule that applies to the file. Trust.mayApprove ignores grants, so a grant gives no right to
// secrets, requests or data.

// imageGrants reads the field "images" of a signer. The node may be nil.
func (r *trustReader) imageGrants(s *Signer, n *yaml.Node) (err error) {
	if n == nil {
		return nil
	}
	what := "signer " + s.Name + ": images"
	if s.Class != Bot {
		return trustError(n.Line, "%s: only a signer with `class: bot` can have this field", what)
	}
	if s.Images, err = texts(n, what); err != nil {
		return err
	}
	for i, name := range s.Images {
		folder, environment := SplitQualifiedName(name)
		if deploymentNameProblem(folder) != notBlocked {
			return trustError(n.Content[i].Line, "%s: expected a deployment such as shop or shop@staging, got %q", what, clip([]byte(name)))
		}
		if environment != "" && !r.trust.Declares(environment) {
			return trustError(n.Content[i].Line, "%s: environment %q is not declared: add it to the top-level field environments",
				what, clip([]byte(environment)))
		}
		file := ImagesPath(name)
		r.trust.imageBots[file] = append(r.trust.imageBots[file], s.Name)
	}
	r.trust.release7Field = "images of signer " + s.Name
	return nil
}

// ImagesPath returns the path of the images.env of a deployment such as "shop" or "shop@staging".
func ImagesPath(deployment string) string {
	folder, environment := SplitQualifiedName(deployment)
	if environment == "" {
		return path.Join(deployDir, folder, imagesFile)
	}
	return path.Join(deployDir, folder, EnvironmentsDir, environment, imagesFile)
}

// ApprovesAlone reports whether the named signer can sign at the given time, and that signature is enough for a
// change of the path. The policy must be scoped to an environment; see In. The change may still need a receipt.
func (t *Trust) ApprovesAlone(signer, path string, now time.Time) bool {
	s := t.signer(signer)
	return s != nil && t.usable(s, now) && t.suffices(path, signer)
}

// suffices reports whether a valid signature of the signer is enough for the path.
func (t *Trust) suffices(path, signer string) bool {
	return t.hasGrant(path, signer) || t.mayApprove(path, signer) && t.needed(path) == 1
}

// grantedBots returns the bots that have a grant for the path. A grant has no effect on a path without a rule.
func (t *Trust) grantedBots(path string) []string {
	bots := t.imageBots[path]
	if len(bots) == 0 {
		return nil
	}
	environment := environmentOfPath(path)
	inOtherEnvironment := environment != "" && environment != t.environment
	if inOtherEnvironment || t.rule(path) == nil {
		return nil
	}
	return bots
}

// usableGrantedBots returns the bots of grantedBots that can sign at the given time, sorted.
func (t *Trust) usableGrantedBots(path string, now time.Time) []string {
	bots := slices.Sorted(slices.Values(t.grantedBots(path)))
	return slices.DeleteFunc(bots, func(name string) bool { return !t.usable(t.signer(name), now) })
}

// hasGrant reports whether the signer is a bot with a grant for the path.
func (t *Trust) hasGrant(path, signer string) bool {
	return slices.Contains(t.grantedBots(path), signer)
}

// countsFor reports whether a signer's approval of the path counts, under its rule or a grant.
func (t *Trust) countsFor(path, signer string) bool {
	return t.mayApprove(path, signer) || t.hasGrant(path, signer)
}

// neededWith returns the number of approvals that the path needs, given the signers who have approved it.
func (t *Trust) neededWith(path string, signers []string) int {
	if slices.ContainsFunc(signers, func(name string) bool { return t.hasGrant(path, name) }) {
		return 1
	}
	return t.needed(path)
}

// pathPolicy is equal for two paths only if the same approvals are enough for both.
type pathPolicy struct {
	rule    *rule
	granted string // the path, if a bot has a grant for it
}

func (t *Trust) policyOfPath(path string) pathPolicy {
	policy := pathPolicy{rule: t.rule(path)}
	if len(t.grantedBots(path)) > 0 {
		policy.granted = path
	}
	return policy
}
