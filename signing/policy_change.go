package signing

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/desired/yamlhint"
)

// WaitingPolicy describes trust files on the branch that are not in force, because they are invalid
// or lack approvals. They wait like a deployment, and the previous policy stays in force meanwhile.
type WaitingPolicy struct {
	// InForce is a commit that has the policy in force.
	InForce Hash `json:"in_force"`
	// Since is the mainline commit that last changed the trust files.
	Since Hash `json:"since"`
	// Changes leads from the policy in force to the trust files on the branch. Change.Tree is a hash
	// of the ids of trust.yaml and keys/. The list is empty if only Suspended is left.
	Changes []Change `json:"changes,omitempty"`
	// Problem explains why the trust files on the branch cannot take effect, or is "".
	Problem string `json:"problem,omitempty"`
	// Suspended lists the keys that a root signer is trying to revoke, sorted. They approve no
	// deployment and request nothing.
	Suspended []string `json:"suspended,omitempty"`
}

// trustFiles returns the surface without deployments and the cluster file.
func (s surface) trustFiles() surface {
	return surface{surfaceTrust: s[surfaceTrust], surfaceKeys: s[surfaceKeys]}
}

// policyAt returns an identifier of the trust files in a commit.
func (h *history) policyAt(commit Hash) (unitContent, error) {
	s, err := h.surface(commit)
	if err != nil {
		return unitContent{}, err
	}
	var ids bytes.Buffer
	for _, v := range []version{s[surfaceTrust], s[surfaceKeys]} {
		fmt.Fprintln(&ids, v.mode, v.id)
	}
	id, err := HashObject(Object{Type: BlobObject, Data: ids.Bytes()})
	return unitContent{tree: id}, err
}

// evaluatePolicy applies the step to the trust files. It returns the next value of Position.Policy,
// and sets s.trust if the policy in force or its suspended keys change.
func (s *step) evaluatePolicy() (*WaitingPolicy, error) {
	rv := s.verifier
	edited := slices.ContainsFunc(s.edits, func(e *edit) bool { return len(e.changes[trustFile]) > 0 })
	if rv.policy == nil && !edited && s.surface.trustFiles() == rv.surface.trustFiles() {
		return nil, nil
	}
	waiting := WaitingPolicy{InForce: rv.commit, Since: s.commit.ID}
	if rv.policy != nil {
		waiting = *rv.policy
	}
	list, err := s.trackPolicy(&waiting)
	if err != nil {
		return nil, err
	}
	if len(list.changes) > 0 {
		next, err := s.approvedPolicy(&waiting, list)
		if s.trust = next; err != nil || next != nil {
			return nil, err
		}
	}
	suspended, err := s.suspendedKeys(waiting)
	if err != nil {
		return nil, err
	}
	if !slices.Equal(suspended, waiting.Suspended) {
		s.trust, waiting.Suspended = rv.trust.suspending(suspended), suspended
	}
	if waiting.Changes = list.changes; len(list.changes) == 0 {
		if waiting.Changes, waiting.Problem = nil, ""; len(suspended) == 0 {
			return nil, nil
		}
	}
	return &waiting, nil
}

// trackPolicy returns the waiting changes of the trust files, including the step's change. A
// commit's signature counts only if the commit is no merge, and changes nothing else.
func (s *step) trackPolicy(waiting *WaitingPolicy) (*changeList, error) {
	h := s.verifier.history
	inForce, err := h.policyAt(waiting.InForce)
	if err != nil {
		return nil, err
	}
	list := &changeList{approved: inForce, changes: waiting.Changes}
	now, err := h.policyAt(s.commit.ID)
	if err != nil || now == list.newest() {
		return list, err
	}
	part := ChangePart{Commit: s.commit.ID, Ignored: IgnoredUnknown} // after a reanchor
	if e := s.mainline(); e != nil {
		part = e.part(nil)
		mixed, err := s.changesOtherFiles()
		if err != nil {
			return nil, err
		}
		if mixed && part.Ignored == "" && !e.forge {
			part.ignore(IgnoredMixed)
		}
		if len(part.Signers) > 0 && part.Signers[0].Commit != s.commit.ID { // Vouch-For does not cover the policy
			part.ignore(IgnoredUnsigned)
		}
	}
	list.add(Change{Commit: s.commit.ID, Tree: now.tree, Parts: []ChangePart{part}})
	waiting.Since = s.commit.ID
	return list, nil
}

// changesOtherFiles reports whether the mainline commit is a merge, or changes more than the trust
// files.
func (s *step) changesOtherFiles() (bool, error) {
	h := s.verifier.history
	if len(s.commit.Parents) != 1 {
		return true, nil
	}
	parent, err := h.commit(s.verifier.commit)
	if err != nil {
		return false, err
	}
	before, err := h.tree(parent.Tree)
	if err != nil {
		return false, err
	}
	after, err := h.tree(s.commit.Tree)
	return otherChange(before, after) != "", err
}

// approvedPolicy returns the policy on the branch if it is valid and approved, and nil otherwise. It
// adds the approvals of tags and trailers to the list, and sets waiting.Problem.
func (s *step) approvedPolicy(waiting *WaitingPolicy, list *changeList) (*Trust, error) {
	rv := s.verifier
	next, problem, err := rv.history.nextPolicy(rv.trust, waiting.InForce, s.commit.ID, rv.opts.Now)
	if waiting.Problem = problem; err != nil || problem != "" {
		return nil, err
	}
	current := rv.trust.forRootSigners()
	m := s.policyMatcher(list, waiting.Since)
	if err := m.apply(); err != nil {
		return nil, err
	}
	// Anyone may be able to list a key in the new policy. Count its root signers only once a current
	// root signer has signed, so that they cannot cause a claim before.
	if fewestRootSigners(current, list.parts()) > 0 {
		m.eligible = func(who Approval) bool { return next.isRootKey(who) && !rv.trust.suspended[who.Key] }
		m.signer = func(o *tagOffer) (Approval, bool) { return o.signer(rv, next) }
		if err := m.apply(); err != nil {
			return nil, err
		}
	}
	for _, t := range []*Trust{current, next} {
		if fewestRootSigners(t, list.parts()) < t.RootThreshold {
			return nil, nil
		}
	}
	return next, nil
}

// policyMatcher returns the tagMatcher for the approvals of the current root signers.
func (s *step) policyMatcher(list *changeList, since Hash) *tagMatcher {
	rv, current := s.verifier, s.verifier.trust.forRootSigners()
	m := &tagMatcher{step: s, list: list, scope: site{unit: TrustUnit}, since: since, contentAt: rv.history.policyAt, eligible: current.isRootKey}
	m.signer = func(o *tagOffer) (Approval, bool) { return o.signer(rv, current) }
	return m
}

// nextPolicy loads the policy of a commit. If that policy cannot replace the current policy, which
// the commit inForce has, the result "problem" explains why.
func (h *history) nextPolicy(current *Trust, inForce, commit Hash, now time.Time) (next *Trust, problem string, err error) {
	changes, err := h.policyChanges(inForce, commit)
	if err != nil {
		return nil, "", err
	}
	for _, c := range changes {
		if r, refused := errors.AsType[*refusalError](checkTrustFile(c)); refused {
			return nil, r.detail, nil
		}
	}
	next, err = h.policyOf(commit)
	switch {
	case isSourceError(err):
		return nil, "", err
	case err != nil:
		return nil, err.Error(), nil
	}
	if problem, err = h.hiddenLineProblem(commit); err != nil || problem != "" {
		return nil, problem, err
	}
	return next, current.successorProblem(next, now), nil
}

// hiddenLineProblem returns a problem if trust.yaml has a character that can hide text in a diff.
func (h *history) hiddenLineProblem(commit Hash) (string, error) {
	s, err := h.surface(commit)
	if err != nil {
		return "", err
	}
	data, err := ReadObject(h.src, s[surfaceTrust].id, BlobObject)
	if err != nil {
		return "", err
	}
	if hint, found := yamlhint.HiddenBreak(data); found {
		return fmt.Sprintf("trust.yaml:%d: %s", hint.Line, hint.Message), nil
	}
	return "", nil
}

// policyChanges returns the trust files of a commit that differ from those of the commit inForce.
func (h *history) policyChanges(inForce, commit Hash) ([]change, error) {
	before, err := h.surface(inForce)
	if err != nil {
		return nil, err
	}
	after, err := h.surface(commit)
	if err != nil {
		return nil, err
	}
	return h.changes([]surface{after.trustFiles(), before.trustFiles()}, same)
}

// parsedPolicy is a result of loadTrust.
type parsedPolicy struct {
	files surface
	trust *Trust
	err   error
}

// policyOf is like LoadTrust, but remembers the last result.
func (h *history) policyOf(commit Hash) (*Trust, error) {
	c, err := h.commit(commit)
	if err != nil {
		return nil, err
	}
	s, err := h.surface(commit)
	if err != nil {
		return nil, err
	}
	if h.policy == nil || h.policy.files != s.trustFiles() {
		h.policy = &parsedPolicy{files: s.trustFiles()}
		h.policy.trust, h.policy.err = loadTrust(h.src, c.Tree)
		if h.policy.err == nil && h.checkPolicy != nil {
			if r, refused := errors.AsType[*refusalError](h.checkPolicy(h.policy.trust)); refused {
				h.policy.trust, h.policy.err = nil, errors.New(r.detail)
			}
		}
	}
	return h.policy.trust, h.policy.err
}

// successorProblem returns the reason why a valid policy cannot replace t, or "".
func (t *Trust) successorProblem(next *Trust, now time.Time) string {
	if next.Version <= t.Version {
		return fmt.Sprintf("trust.yaml: version is %d, expected %d: every change must increase the version", next.Version, t.Version+1)
	}
	if able := next.usableRoot(now); len(able) < next.RootThreshold {
		return fmt.Sprintf("the new trust.yaml would lock out the root signers: it needs %d root signatures, "+
			"but only %d root signers can sign; the others are expired, revoked or not valid yet", next.RootThreshold, len(able))
	}
	return ""
}

// isRootKey reports whether an approval was made with a valid key of a root signer. It ignores the
// signer's name, which may differ between two policies.
func (t *Trust) isRootKey(a Approval) bool { return t.rootSigner(a) != "" }

// rootSigner returns the name of the root signer whose valid key made the approval, or "".
func (t *Trust) rootSigner(a Approval) string {
	at, listed := t.owners[a.Key]
	if !listed {
		return ""
	}
	if a.Signer = t.Signers[at].Name; !t.isRoot(a.Signer) || !t.stillValid(a) {
		return ""
	}
	return a.Signer
}

// rootSigners returns the root signers who have approved a part.
func (t *Trust) rootSigners(part ChangePart) map[string]bool {
	names := make(map[string]bool)
	for _, a := range part.Signers {
		names[t.rootSigner(a)] = true
	}
	delete(names, "")
	return names
}

// fewestRootSigners returns the lowest number of root signers that one of the parts has.
func fewestRootSigners(t *Trust, parts []ChangePart) int {
	fewest := len(t.Root)
	for _, part := range parts {
		fewest = min(fewest, len(t.rootSigners(part)))
	}
	return fewest
}

// otherChange returns the name of a changed root tree entry other than trust.yaml and keys, or ""
// if there is none.
func otherChange(before, after []TreeEntry) string {
	lists := [][]TreeEntry{before, after}
	for {
		next := lowest(lists)
		if next == nil {
			return ""
		}
		entry := *next
		var held [2]version
		for i, list := range lists {
			if len(list) > 0 && compareEntries(list[0], entry) == 0 {
				held[i] = version{mode: list[0].Mode, id: list[0].ID}
				lists[i] = list[1:]
			}
		}
		if held[0] != held[1] && entry.Name != trustFile && entry.Name != keysDir {
			return entry.Name
		}
	}
}
