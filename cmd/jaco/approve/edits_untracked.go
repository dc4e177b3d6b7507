package approve

import (
	"bytes"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/sops"
	"github.com/jaco-sh/jaco/signing"
)

// editsToPush takes a snapshot of the edits below some top-level paths. It leaves out the untracked files that nothing
// reads, such as the decrypted copy of a secret, and names each once.
func (e *editsReview) editsToPush(ctx context.Context, tops []string) (cloneEdits, error) {
	edits, err := e.workspace.edits(ctx, tops)
	if err != nil {
		return edits, err
	}
	strays, err := e.workspace.strayFiles(ctx, edits.onBranch, tops)
	for _, file := range strays {
		if !slices.Contains(e.leftOut, file) {
			e.leftOut = append(e.leftOut, file)
			fmt.Fprintln(e.session.out, review.Printable(
				"An untracked file is left out, because nothing reads it. To include it, run: git add "+
					status.ShellQuote(file)))
		}
	}
	isStray := func(edit localgit.Edit) bool { return slices.Contains(strays, edit.Path) }
	edits.local.Edits = slices.DeleteFunc(edits.local.Edits, isStray)
	edits.onBranch = slices.DeleteFunc(edits.onBranch, isStray)
	return edits, err
}

// strayFiles returns the untracked files among the edits that have new content in plaintext, and that nothing reads.
func (w *workspace) strayFiles(ctx context.Context, edits []localgit.Edit, tops []string) ([]string, error) {
	untracked, err := localgit.Untracked(ctx, w.repo.Dir, tops)
	if err != nil || len(untracked) == 0 {
		return nil, err
	}
	id, err := localgit.Commit{Parent: w.branch.Commit, Edits: edits, Message: "Draft"}.Draft(ctx, w.repo.Dir)
	if err != nil {
		return nil, err
	}
	replaced, err := localgit.Diff(ctx, w.repo.Dir, id, w.branch.Commit)
	if err != nil {
		return nil, err
	}
	policy, _ := readFileAt(ctx, w.repo, id.String(), cli.TrustFile) // the review reports a missing policy
	var strays []string
	for _, edit := range edits {
		isMoved := slices.ContainsFunc(replaced, func(old localgit.Edit) bool { return old.Blob == edit.Blob })
		if isMoved || !slices.Contains(untracked, edit.Path) {
			continue
		}
		object, err := w.repo.Object(edit.Blob)
		if err != nil {
			return nil, err
		}
		if !belongsInRepository(edit.Path, object.Data, policy) {
			strays = append(strays, edit.Path)
		}
	}
	if tree, invalid := fleet.OpenCommit(w.repo, id); invalid == nil {
		return tree.WithoutReadFiles(strays), nil
	}
	return strays, nil
}

// belongsInRepository reports whether a file is needed or harmless even if no deployment reads it. An empty file can
// keep an environment's folder in git. The parameter policy is the text of trust.yaml.
func belongsInRepository(name string, data, policy []byte) bool {
	if _, isEncrypted := sops.FormatOf(name); isEncrypted || len(bytes.TrimSpace(data)) == 0 {
		return true
	}
	switch top, _, _ := strings.Cut(name, "/"); top {
	case "deployments":
		return path.Base(name) == desired.ImagesFile
	case "clusters":
		return path.Ext(name) == ".yaml"
	case "keys":
		_, err := signing.ParseKeys(data)
		return err == nil || bytes.Contains(policy, []byte(name))
	}
	return true
}
