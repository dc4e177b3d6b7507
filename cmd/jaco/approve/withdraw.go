package approve

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// withdrawal is an edit of a deployment's images.env that undoes its waiting promotions.
type withdrawal struct {
	file          string
	before, after []byte // nil if the file does not exist
}

// reviewWithdrawal shows the withdrawal of the selected deployment's promotions and, with --sign, commits and pushes it.
// It approves no other change, but prints the command for that if one still waits.
func (s *reviewSession) reviewWithdrawal(ctx context.Context, client *rpc.Client, r *clusterReviewer) error {
	name := r.deploymentName()
	pending := r.status.Sync.PendingOf(r.unit)
	if pending == nil || pending.Withdrawal == nil {
		return s.withdrawFromCluster(ctx, client, r)
	}
	w, err := newWithdrawal(ctx, r, pending)
	if err != nil {
		return err
	}
	if bytes.Equal(w.before, w.after) {
		fmt.Fprintf(s.out, "Later commits have replaced the promoted tags. To approve the remaining change, run: %s\n", verified.ApproveCommand(name))
		return nil
	}
	renderRequest(s.out, &preparedRequest{title: "Withdrawal of the promotion of " + name, notes: w.describe()})
	if !s.sign {
		_, err = fmt.Fprint(s.out, "\nTo commit and push it, add --sign.\n")
		return err
	}
	if fmt.Fprintln(s.out); !s.ask("Commit this, and push it to " + review.Printable(r.branch.Name) + "?") {
		return errNotSigned
	}
	edit, err := localgit.StoreFile(ctx, r.repo.Dir, w.file, w.after)
	if err != nil {
		return err
	}
	change := localgit.Commit{Parent: r.branch.Tip, Edits: []localgit.Edit{edit},
		Message: "Withdraw the promotion of " + name}
	commit, err := pushCommit(ctx, r.repo, r.branch.Name, change)
	if err != nil {
		return err
	}
	fmt.Fprintf(s.out, "Pushed the commit %s\n", commit.Short())
	if err := s.awaitCommit(ctx, commit); err != nil {
		return err
	}
	if st, err := client.Status(ctx); err == nil && st.Sync.PendingOf(r.unit) != nil {
		fmt.Fprintf(s.out, "To approve the remaining change, run: %s\n", verified.ApproveCommand(name))
		return nil
	}
	printFollowCommand(s.out, r)
	return nil
}

// newWithdrawal computes the edit for the branch's head. The cluster names the commits, and the files come from the clone.
func newWithdrawal(ctx context.Context, r *clusterReviewer, p *status.Pending) (*withdrawal, error) {
	c, _, err := r.compare(ctx, p.Deployment, p.Base, p.BaseEnvironment, p.Revision)
	if err != nil {
		return nil, err
	}
	w := &withdrawal{file: path.Join("deployments", c.Folder, desired.ImagesFile)}
	if p.BaseEnvironment != "" {
		w.file = path.Join("deployments", c.Folder, desired.EnvironmentPath(p.BaseEnvironment, desired.ImagesFile))
	}
	if w.before, err = readFileAt(ctx, r.repo, r.branch.Tip.String(), w.file); err != nil {
		return nil, err
	}
	w.after = w.before
	for _, promotion := range slices.Backward(p.Withdrawal.Promotions) {
		base, baseErr := readFileAt(ctx, r.repo, promotion.Base, w.file)
		promoted, promotedErr := readFileAt(ctx, r.repo, promotion.Revision, w.file)
		if err := cmp.Or(baseErr, promotedErr); err != nil {
			return nil, err
		}
		w.after = undoPromotion(w.after, base, promoted)
	}
	return w, nil
}

// readFileAt returns a file of a commit, or nil if the commit has no such file.
func readFileAt(ctx context.Context, repo *cli.Clone, hash, file string) ([]byte, error) {
	id, err := repo.FetchCommit(ctx, hash)
	if err != nil {
		return nil, err
	}
	commit, err := signing.ReadCommit(repo, id)
	if err != nil {
		return nil, err
	}
	data, err := fs.ReadFile(signing.NewTreeFS(repo, commit.Tree), file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return append([]byte{}, data...), err
}

// undoPromotion undoes the change from base to promoted in the current images.env. It keeps the tags that
// have changed again since. git revert cannot do that, because it reports a conflict for adjacent lines.
func undoPromotion(current, base, promoted []byte) []byte {
	if bytes.Equal(current, promoted) {
		return base
	}
	currentTags := desired.ImageTags(string(current))
	baseTags := desired.ImageTags(string(base))
	promotedTags := desired.ImageTags(string(promoted))
	var text strings.Builder
	for line := range strings.Lines(string(current)) {
		isAdded := false
		for variable, tag := range desired.ImageTags(line) {
			isAdded = baseTags[variable] == "" && promotedTags[variable] == tag
		}
		if !isAdded {
			text.WriteString(line)
		}
	}
	maps.DeleteFunc(baseTags, func(variable, _ string) bool { return currentTags[variable] != promotedTags[variable] })
	return []byte(desired.SetImageTags(text.String(), baseTags))
}

// describe lists the tags that the edit changes.
func (w *withdrawal) describe() []string {
	before := desired.ImageTags(string(w.before))
	after := desired.ImageTags(string(w.after))
	variables := slices.AppendSeq(slices.Collect(maps.Keys(before)), maps.Keys(after))
	slices.Sort(variables)
	lines := []string{w.file + ":"}
	for _, variable := range slices.Compact(variables) {
		if before[variable] != after[variable] {
			lines = append(lines, fmt.Sprintf("  %s: %s → %s", variable, cmp.Or(before[variable], "(unset)"), cmp.Or(after[variable], "(unset)")))
		}
	}
	return lines
}

// withdrawalTask removes the unapproved image tags that hold back a deployment's other changes.
type withdrawalTask struct{}

func (withdrawalTask) review(ctx context.Context, s *reviewSession) error {
	return s.inCluster(ctx, false, s.reviewWithdrawal)
}
