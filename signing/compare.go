package signing

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
)

// Content identifies the files of a unit. The zero value means that the unit does not exist.
type Content struct {
	Tree        Hash   // as in Unit; for TrustUnit, a hash of the ids of trust.yaml and keys/
	Environment string // as in Unit
}

// String returns the content's form in a Reviewed trailer: "none", "TREE" or "TREE@ENVIRONMENT".
func (c Content) String() string {
	if c.Tree.IsZero() {
		return "none"
	}
	return QualifiedName(c.Tree.String(), c.Environment)
}

// ReviewedTrailer starts the line "Reviewed: FROM TO" of an approval tag. The signer states that they saw
// every line that differs between these two contents, and the tag approves only that change.
const ReviewedTrailer = "Reviewed"

// reviewedChange returns the two contents in a tag's Reviewed trailer. The result "found" is also true
// for a malformed trailer, whose contents match nothing.
func reviewedChange(o *tagOffer) (from, to string, found bool) {
	if o == nil {
		return "", "", false
	}
	values := messageValues(o.tag, ReviewedTrailer)
	if len(values) == 1 {
		from, to, _ = strings.Cut(values[0], " ")
	}
	return from, to, len(values) > 0
}

func (c unitContent) String() string { return Content{c.tree, c.environment}.String() }

// CompareRequest selects a unit in two commits.
type CompareRequest struct {
	Unit string // a deployment, ClusterUnit or TrustUnit
	// Environments lists the cluster's pinned environments.
	Environments []string
	// Base is the commit with the old content, or zero if there is none. BaseEnvironment is the value of
	// Unit.Environment for that content. It is ignored for a deployment without files for that environment.
	Base            Hash
	BaseEnvironment string
	Head            Hash
}

// Comparison is the complete difference between the contents of a unit in two commits.
type Comparison struct {
	CompareRequest
	// Scope is the unit's name in approval tags, such as "shop@prod". Folder is its folder in deployments/.
	Scope, Folder string
	// Shared is set if the unit has no environments, so that a tag may also omit the environment.
	Shared   bool
	From, To Content
	Files    []FileChange
	// Source provides the objects of the repository, and the computed trees of From and To.
	Source Source

	history   *history
	contentAt func(commit Hash) (unitContent, error)
}

// FileChange is a path whose content or mode differs. Old or New is zero if the file is added or removed.
type FileChange struct {
	Path     string
	Old, New FileVersion
}

// Compare compares a unit's contents as the approval rules see them. It reports a moved file as removed and
// added, and it includes shared files that start or stop applying to an environment.
func (t *Trust) Compare(src Source, r CompareRequest) (*Comparison, error) {
	h := newHistory(src)
	h.environment = firstEnvironment(r.Environments)
	c := &Comparison{CompareRequest: r, Scope: r.Unit, Source: h.computed.Over(src), history: h, contentAt: h.policyAt}
	if r.Unit == TrustUnit {
		return c, c.compareTrustFiles()
	}
	l := layout{history: h, pinned: r.Environments, declared: t.Environments}
	from, err := l.approvedContent(r)
	if err != nil {
		return nil, fmt.Errorf("read %s in commit %s: %w", r.Unit, r.Base.Short(), err)
	}
	if _, err := fs.Stat(NewTreeFS(c.Source, from.Tree), path.Join(EnvironmentsDir, from.Environment)); r.Unit != ClusterUnit && errors.Is(err, fs.ErrNotExist) {
		from.Environment = ""
	}
	l.units = map[string]unitState{r.Unit: {tree: from.Tree, environment: from.Environment}}
	head, err := h.surface(r.Head)
	if err != nil {
		return nil, fmt.Errorf("read commit %s: %w", r.Head.Short(), err)
	}
	at, here, err := l.locate(head, r.Unit)
	if err != nil {
		return nil, fmt.Errorf("read %s in commit %s: %w", r.Unit, r.Head.Short(), err)
	}
	to := contentOf(at, here)
	c.Scope, c.Folder, c.Shared, c.From, c.To = at.scope(), at.folder, !at.named, from, Content{to.tree, to.environment}
	c.contentAt = unitReader{history: h, site: l.site(r.Unit)}.contentAt
	if r.Unit == ClusterUnit {
		c.Files = clusterFileChanges(c.From, c.To)
		return c, nil
	}
	baseline, err := at.baseline(h, from.Tree)
	if err == nil {
		c.Files, err = h.changedFiles(at.path(), baseline, to.tree)
	}
	return c, err
}

// approvedContent returns the content that a unit had when r.Base was approved.
func (l layout) approvedContent(r CompareRequest) (Content, error) {
	if r.Base.IsZero() {
		return Content{}, nil
	}
	h := l.history
	s, err := h.surface(r.Base)
	switch {
	case err != nil:
		return Content{}, err
	case r.Unit == ClusterUnit && r.BaseEnvironment == "":
		return Content{Tree: s[surfaceSharedCluster].id}, nil
	case r.Unit == ClusterUnit:
		return Content{s[surfaceOwnCluster].id, r.BaseEnvironment}, nil
	}
	folder, declared := r.Unit, l.declared
	if then, err := h.policyOf(r.Base); err == nil {
		declared = then.Environments
	}
	drop := func(name string) bool { return slices.Contains(declared, name) }
	if r.BaseEnvironment != "" {
		folder, _ = SplitUnitName(l.pinned, r.Unit)
		drop = func(name string) bool { return name != r.BaseEnvironment }
	}
	entry, err := h.entryVersion(s, folder)
	if err != nil || entry.mode != ModeTree {
		return Content{}, err
	}
	folders, _ := environmentFolders(h.tree, entry.id) // withoutEnvironments reports the error
	if r.BaseEnvironment == "" && slices.Contains(folders, h.environment) {
		// The unit would have used that folder if the commit's trust.yaml had been in force. So env/ was an ordinary folder.
		return Content{Tree: entry.id}, nil
	}
	tree, err := withoutEnvironments(h.tree, entry.id, drop, h.computed)
	return Content{tree, r.BaseEnvironment}, err
}

// clusterFileChanges returns the change of the cluster's settings as one file, even if another file now applies.
func clusterFileChanges(from, to Content) []FileChange {
	if from == to {
		return nil
	}
	file := func(c Content) FileVersion {
		if c.Tree.IsZero() {
			return FileVersion{}
		}
		return FileVersion{Path: ClusterFilePath(c.Environment), Content: c.Tree, Mode: ModeFile}
	}
	return []FileChange{{Path: cmp.Or(file(to).Path, file(from).Path), Old: file(from), New: file(to)}}
}

func (c *Comparison) compareTrustFiles() error {
	var files [2]surface
	for i, side := range []struct {
		commit  Hash
		content *Content
	}{{c.Base, &c.From}, {c.Head, &c.To}} {
		s, err := c.history.surface(side.commit)
		if err != nil {
			return fmt.Errorf("read commit %s: %w", side.commit.Short(), err)
		}
		content, err := c.history.policyAt(side.commit)
		if err != nil {
			return err
		}
		files[i], side.content.Tree = s, content.tree
	}
	if before, after := files[0][surfaceTrust], files[1][surfaceTrust]; before != after {
		c.Files = append(c.Files, fileChange(trustFile, before, after))
	}
	keys, err := c.history.changedFiles(keysDir, files[0][surfaceKeys].id, files[1][surfaceKeys].id)
	c.Files = append(c.Files, keys...)
	return err
}

func fileChange(name string, before, after version) FileChange {
	file := func(v version) FileVersion {
		if v.id.IsZero() {
			return FileVersion{}
		}
		return FileVersion{Path: name, Content: v.id, Mode: v.mode}
	}
	return FileChange{Path: name, Old: file(before), New: file(after)}
}

// changedFiles lists the files that differ between two trees, either of which may be zero. The
// parameter dir is the path of both trees.
func (h *history) changedFiles(dir string, before, after Hash) (files []FileChange, err error) {
	versions := make([]version, 2)
	for i, id := range []Hash{after, before} {
		if !id.IsZero() {
			versions[i] = version{mode: ModeTree, id: id}
		}
	}
	c := comparison{read: h.tree, settled: same}
	err = c.walk([]pathVersions{{path: dir, tree: true, versions: versions}}, func(name string, v []version) error {
		files = append(files, fileChange(name, v[1], v[0]))
		return nil
	})
	if err == nil && c.fault.kind != notBlocked {
		err = errors.New(c.fault.message(path.Base(dir)))
	}
	return files, err
}

// Commits returns the commits that led from the old to the new content, newest first. The result
// "complete" is false if the history is too long, or if the source lacks a part of it.
func (c *Comparison) Commits() (commits []Hash, complete bool) {
	var newer map[Hash]bool // the commits that are not ancestors of Base; nil if they are unknown
	if !c.Base.IsZero() {
		if missed, err := c.history.commitsMissedBy(c.Base, c.Head, approvalReach); err == nil && len(missed) <= approvalReach {
			newer = missed
		}
	}
	seen := map[Hash]bool{c.Head: true}
	for queue := []Hash{c.Head}; len(queue) > 0; queue = queue[1:] {
		id := queue[0]
		if newer != nil && !newer[id] {
			continue
		}
		content, err := c.contentAt(id)
		if err != nil {
			return commits, false
		}
		if content.String() == c.From.String() {
			continue
		}
		parents, changed, err := c.sourcesOf(id, content)
		if err != nil || len(seen) > approvalReach {
			return commits, false
		}
		if changed {
			commits = append(commits, id)
		}
		for _, parent := range parents {
			if !seen[parent] {
				seen[parent], queue = true, append(queue, parent)
			}
		}
	}
	return commits, true
}

// sourcesOf returns the parents from which a commit has its content, and whether the commit changed that content.
func (c *Comparison) sourcesOf(id Hash, content unitContent) (parents []Hash, changed bool, err error) {
	n, err := c.history.node(id)
	if err != nil {
		return nil, false, err
	}
	for _, parent := range n.parents {
		if there, err := c.contentAt(parent); err != nil || there == content {
			return []Hash{parent}, false, err
		}
	}
	return n.parents, true, nil
}

// TagMessage returns the message of a tag on c.Head that approves exactly this change.
func (c *Comparison) TagMessage(subject string) string { return subject + "\n\n" + c.TagTrailers() }

// TagTrailers returns the lines that limit an approval to this change.
func (c *Comparison) TagTrailers() string {
	base := ""
	if !c.Base.IsZero() {
		base = fmt.Sprintf("%s: %s\n", BaseTrailer, c.Base)
	}
	return fmt.Sprintf("%s%s: %s %s\n", base, ReviewedTrailer, c.From, c.To)
}
