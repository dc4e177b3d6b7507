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
	return s != nil && t.usable(s, now) && rightsTo(t, path).suffices(signer)
}

// pathRights combines the rule and the grants for one path.
type pathRights struct {
	trust *Trust
	path  string
	bots  []string // the bots whose grant applies
}

// rightsTo returns the rights to a path. A grant has no effect on a path without a rule.
func rightsTo(t *Trust, path string) pathRights {
	rights := pathRights{trust: t, path: path}
	if len(t.imageBots[path]) == 0 {
		return rights
	}
	environment := environmentOfPath(path)
	inOtherEnvironment := environment != "" && environment != t.environment
	if !inOtherEnvironment && t.rule(path) != nil {
		rights.bots = t.imageBots[path]
	}
	return rights
}

// hasGrant reports whether the signer is a bot with a grant for the path.
func (p pathRights) hasGrant(signer string) bool { return slices.Contains(p.bots, signer) }

// counts reports whether a signer's approval counts, under the rule or a grant.
func (p pathRights) counts(signer string) bool {
	return p.hasGrant(signer) || p.trust.mayApprove(p.path, signer)
}

// suffices reports whether a valid signature of the signer is enough.
func (p pathRights) suffices(signer string) bool {
	return p.counts(signer) && p.enough([]string{signer})
}

// needed returns the number of approvals that the path needs, given the signers who have approved it.
func (p pathRights) needed(signers []string) int {
	if slices.ContainsFunc(signers, p.hasGrant) {
		return 1
	}
	return p.trust.needed(p.path)
}

// enough reports whether the signers, whose approvals count, are enough.
func (p pathRights) enough(signers []string) bool { return len(signers) >= p.needed(signers) }

// usableBots returns the bots with a grant that can sign at the given time, sorted.
func (p pathRights) usableBots(now time.Time) []string {
	bots := slices.Sorted(slices.Values(p.bots))
	return slices.DeleteFunc(bots, func(name string) bool { return !p.trust.usable(p.trust.signer(name), now) })
}

// rightsKey is equal for two paths only if the same approvals are enough for both.
type rightsKey struct {
	rule    *rule
	granted string // the path, if a bot has a grant for it
}

func (p pathRights) key() rightsKey {
	key := rightsKey{rule: p.trust.rule(p.path)}
	if len(p.bots) > 0 {
		key.granted = p.path
	}
	return key
}
