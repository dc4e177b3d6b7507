package secret

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/readers"
	"github.com/jaco-sh/jaco/desired/sops"
	"github.com/jaco-sh/jaco/signing"
)

// checkDataKey returns the reason why a new value must not be encrypted with the file's data key, or nil. The key must be
// the approved version's, and nobody but the new readers may ever have had it.
func (u *update) checkDataKey(ctx context.Context) error {
	dataKey := u.content.dataKey
	hasOtherKey := func(approved *sops.File) bool { return !approved.HasDataKey(dataKey) }
	if len(u.readers.approved) == 0 || slices.ContainsFunc(u.readers.approved, hasOtherKey) {
		return errors.New("its current key is not approved")
	}
	if shallow, _ := u.repo.Output(ctx, "rev-parse", "--is-shallow-repository"); shallow != "false" {
		return errors.New("a shallow clone cannot show who has had the old key")
	}
	u.repo.FetchProposals(ctx) // forges keep the commits of squashed and rejected pull requests
	versions, origin, err := u.historyOf(ctx, dataKey)
	if err != nil {
		return fmt.Errorf("the history of the old key is unreadable: %w", err)
	}
	recipients := u.readers.recipients()
	for _, version := range append(versions, u.content.source) {
		outsiders := slices.DeleteFunc(readers.Listed(version), func(key string) bool { return slices.Contains(recipients, key) })
		if len(outsiders) > 0 {
			return fmt.Errorf("the old key was shared with %s", joinReaders(u.readers.namesOf(outsiders)))
		}
		if version.HasOtherKeys() {
			return errors.New("the old key was shared with an OpenPGP or cloud key")
		}
	}
	if !u.isSignedByReader(ctx, origin) { // the author of a file knows its key without being listed
		return fmt.Errorf("no reader has signed commit %s as its author, which added the old key (docs/reference/sops.md#data-keys)", origin.Short())
	}
	return nil
}

// historyOf returns the committed files that have a data key, and the first commit with such a file. It searches all paths
// and branches, because a copy of a file keeps the key, also after `sops updatekeys`.
func (u *update) historyOf(ctx context.Context, dataKey []byte) (versions []*sops.File, origin signing.Hash, err error) {
	visited, _ := u.repo.Output(ctx, "rev-list", "--walk-reflogs", "--max-count=500", "HEAD") // a clone may have no reflog
	log, err := u.repo.Output(ctx, slices.Concat([]string{"log"}, strings.Fields(visited), []string{
		"--format=%H", "--raw", "--no-abbrev", "--no-renames", "--no-show-signature", "--no-follow",
		"--root", "-m", "--full-history", "--date-order", "--reverse",
		"--branches", "--remotes", "--glob=refs/*/approve/*", "--glob=refs/jaco/*", "HEAD",
		u.readers.cluster.Position.Commit.String(), "--", "*.sops.*",
	})...)
	if err != nil {
		return nil, origin, err
	}
	var commit signing.Hash
	seen := map[string]bool{}
	for line := range strings.SplitSeq(log, "\n") {
		change, name, _ := strings.Cut(line, "\t")
		fields := strings.Fields(change) // a commit, or the old and new mode, the old and new blob, and the status
		if len(fields) == 1 {
			commit, _ = signing.ParseHash(line) // git prints only hashes
		}
		isRegularFile := len(fields) >= 5 && strings.HasPrefix(fields[1], "100")
		if !isRegularFile || seen[line] {
			continue
		}
		seen[line] = true
		blob, _ := signing.ParseHash(fields[len(fields)-2])
		data, err := signing.ReadObject(u.repo, blob, signing.BlobObject)
		if err != nil && !errors.Is(err, signing.ErrOversized) {
			return nil, origin, err
		}
		if version, invalid := sops.Parse(strings.Trim(name, `"`), data); invalid == nil && version.HasDataKey(dataKey) {
			versions = append(versions, version)
			origin = cmp.Or(origin, commit)
		}
	}
	return versions, origin, nil
}

// isSignedByReader reports whether the user or one of the new readers has written and signed a commit.
func (u *update) isSignedByReader(ctx context.Context, id signing.Hash) bool {
	commit, err := signing.ReadCommit(u.repo, id)
	if err != nil || commit.Author.Email != commit.Committer.Email {
		return false
	}
	signature, err := u.readers.cluster.Trust.SignerOf(commit, u.readers.now)
	isSigners := func(key string) bool { return readers.Name(key, u.readers.cluster.Trust) == signature.Signer }
	return err == nil && (slices.ContainsFunc(u.readers.keys, isSigners) || signature.Key == u.repo.ConfiguredKey(ctx))
}
