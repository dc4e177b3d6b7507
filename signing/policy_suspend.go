package signing

import (
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// While a root signer's change of the trust policy waits, the keys that it would revoke are
// suspended. A suspension ends when a new policy takes effect, or when a root signer's commit lists
// the key again. A revert by anyone else does not end it.

// Suspended reports whether a waiting change of the policy revokes the key with the given fingerprint.
func (t *Trust) Suspended(fingerprint string) bool { return t.suspended[fingerprint] }

// suspending returns the policy with exactly the given keys suspended.
func (t *Trust) suspending(keys []string) *Trust {
	if len(keys)+len(t.suspended) == 0 {
		return t
	}
	changed := *t
	changed.suspended = make(map[string]bool, len(keys))
	for _, key := range keys {
		changed.suspended[key] = true
	}
	return &changed
}

// forRootSigners returns the policy for approving another policy or a reanchor. Suspended keys count
// there if the root threshold is above one, so that one root signer cannot lock out the others.
func (t *Trust) forRootSigners() *Trust {
	if t.RootThreshold == 1 {
		return t
	}
	return t.suspending(nil)
}

// suspendedKeys returns the keys that are suspended after the step, sorted.
func (s *step) suspendedKeys(waiting WaitingPolicy) ([]string, error) {
	rv := s.verifier
	suspended := make(map[string]bool)
	for _, key := range waiting.Suspended {
		suspended[key] = true
	}
	for _, e := range s.edits {
		onMainline := e == s.mainline()
		if len(e.changes[trustFile]) == 0 || !rv.maySuspend(e, onMainline) {
			continue
		}
		dropped, restored, err := rv.keyChanges(waiting.InForce, e.commit)
		if err != nil {
			return nil, err
		}
		// A suspended key may be stolen. It can only suspend root keys, so that a thief who has
		// suspended all other keys can be stopped too.
		trusted := !suspended[e.who.Key]
		directCommit := onMainline && len(e.commit.Parents) == 1
		mayRestore := trusted && directCommit && e.ignored == ""
		if mayRestore {
			maps.DeleteFunc(suspended, func(key string, _ bool) bool { return slices.Contains(restored, key) })
		}
		for _, key := range dropped {
			// Never suspend the commit's own key, or a mistake could lock out the only root signer.
			ownKey := key == e.who.Key
			rootKey := rv.trust.isRoot(rv.trust.Signers[rv.trust.owners[key]].Name)
			if !ownKey && (trusted || rootKey) {
				suspended[key] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(suspended)), nil
}

// maySuspend reports whether a commit's change of the trust files can suspend keys. A commit on the
// mainline can do so without a Deploy-Target trailer.
func (rv *rangeVerifier) maySuspend(e *edit, onMainline bool) bool {
	vouched := e.who.Commit != e.commit.ID
	byRootSigner := !vouched && rv.trust.forRootSigners().isRootKey(e.who)
	beforeReanchor := e.ignored == IgnoredOld
	targeted := rv.isMeantForBranch(e.commit) || onMainline && !rv.isMeantForOtherBranch(e.commit)
	return byRootSigner && !beforeReanchor && targeted
}

// keyChanges returns the keys of the policy in force that a commit's own change drops, and those that
// it restores. A key that a parent already drops counts only if the commit edits its lines.
func (rv *rangeVerifier) keyChanges(inForce Hash, c *Commit) (dropped, restored []string, err error) {
	all, err := rv.droppedKeys(inForce, c.ID)
	if err != nil {
		return nil, nil, err
	}
	dropped = slices.Clone(all)
	for _, parent := range c.Parents {
		before, err := rv.droppedKeys(inForce, parent)
		if err != nil {
			return nil, nil, err
		}
		edits, err := rv.history.guessDropped(parent, c.ID)
		if err != nil {
			return nil, nil, err
		}
		dropped = slices.DeleteFunc(dropped, func(key string) bool {
			unlisted := rv.history.mayListKey(parent, key) && !rv.history.mayListKey(c.ID, key) // under any name
			return slices.Contains(before, key) && !unlisted && !edits(&rv.trust.Signers[rv.trust.owners[key]], Key{Fingerprint: key})
		})
		restored = slices.DeleteFunc(before, func(key string) bool { return slices.Contains(all, key) })
	}
	return dropped, restored, nil
}

// mayListKey reports whether a commit's trust files list a key, or cannot be parsed.
func (h *history) mayListKey(commit Hash, key string) bool {
	policy, err := h.policyOf(commit)
	if err != nil {
		return true
	}
	_, listed := policy.owners[key]
	return listed
}

// droppedKeys returns the valid keys of the policy in force that the trust files of a commit revoke,
// remove or let expire.
func (rv *rangeVerifier) droppedKeys(inForce, commit Hash) ([]string, error) {
	next, err := rv.history.policyOf(commit)
	if isSourceError(err) {
		return nil, err
	}
	drops := func(s *Signer, key Key) bool {
		at, listed := next.owners[key.Fingerprint]
		if !listed {
			return true
		}
		usable := next.usableKey(&next.Signers[at], key.Fingerprint, rv.opts.Now)
		becomesForge := next.Signers[at].Class == Forge && s.Class != Forge
		return !usable || becomesForge
	}
	if err != nil {
		if drops, err = rv.history.guessDropped(inForce, commit); err != nil {
			return nil, err
		}
	}
	current := rv.trust.suspending(nil)
	var dropped []string
	for i := range current.Signers {
		s := &current.Signers[i]
		for _, key := range s.Keys {
			if current.usableKey(s, key.Fingerprint, rv.opts.Now) && drops(s, key) {
				dropped = append(dropped, key.Fingerprint)
			}
		}
	}
	return dropped, nil
}

// guessDropped returns a test for the keys that a trust.yaml that cannot be parsed may be meant to
// revoke. It compares the text of two commits: the second one mentions the key's fingerprint more
// often, or the signer's entry or a key file of that entry has changed.
func (h *history) guessDropped(before, commit Hash) (func(*Signer, Key) bool, error) {
	var texts [2]string
	for i, id := range []Hash{before, commit} {
		c, err := h.commit(id)
		if err != nil {
			return nil, err
		}
		data, err := fs.ReadFile(NewTreeFS(h.src, c.Tree), trustFile) // a missing file lists no key
		if isSourceError(err) {
			return nil, err
		}
		texts[i] = yamlComment.ReplaceAllString(string(data), "")
	}
	changes, err := h.policyChanges(before, commit)
	if err != nil {
		return nil, err
	}
	squeeze := func(text string) string { return strings.ToUpper(strings.ReplaceAll(text, " ", "")) } // gpg prints fingerprints with spaces
	was, now := squeeze(texts[0]), squeeze(texts[1])
	return func(s *Signer, key Key) bool {
		entry, fingerprint := entryOf(texts[0], s.Name), squeeze(strings.TrimPrefix(key.Fingerprint, "SHA256:"))
		addsFingerprint := strings.Count(now, fingerprint) > strings.Count(was, fingerprint)
		editsEntry := entry != entryOf(texts[1], s.Name)
		isSignersKeyFile := func(c change) bool { return c.path != trustFile && strings.Contains(entry, c.path) }
		return addsFingerprint || editsEntry || slices.ContainsFunc(changes, isSignersKeyFile)
	}, nil
}

// blanks are the white space characters within a line.
const blanks = " \t\r"

var yamlComment = regexp.MustCompile(`(?m)(^|[ \t])#.*$`)

// entryOf returns the lines of a YAML text, which may be invalid, that have the name as a mapping key,
// and the more deeply indented lines after them. It removes the indentation.
func entryOf(text, name string) string {
	key := regexp.MustCompile(`(^|[\s{,"'])` + regexp.QuoteMeta(name) + `["']?\s*:`)
	var entry strings.Builder
	depth := -1 // the indentation of the key's line, or -1 outside an entry
	for line := range strings.SplitSeq(text, "\n") {
		indent := len(line) - len(strings.TrimLeft(line, blanks))
		switch {
		case indent == len(line):
			continue
		case depth >= 0 && indent > depth:
		case strings.Contains(line, name) && key.MatchString(line):
			depth = indent
		default:
			depth = -1
			continue
		}
		entry.WriteString(strings.Trim(line, blanks) + "\n")
	}
	return entry.String()
}
