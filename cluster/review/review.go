// Package review describes what an approval would cover: the commits, the effect on the cluster, and every
// changed line. It reads only git objects, so `jaco audit review` can compute a review from the reviewer's own
// clone, and the dashboard shows the same result.
package review

import (
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster/claimcheck"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// Review describes the change of a deployment, of cluster.yaml or of the trust policy between two commits.
// Its JSON form is the output of `jaco audit review -o json`.
type Review struct {
	Name string       `json:"name"` // such as "shop@prod", "cluster" or "trust"
	Base signing.Hash `json:"base"` // zero if everything is new
	Head signing.Hash `json:"head"`
	// Dangers lists the changes that open access or replace data.
	Dangers []string `json:"dangers"`
	// OpenRoutes holds the problem of each danger that concerns an open route of another environment.
	OpenRoutes []string `json:"-"`
	// Summary describes the changes of signers and encrypted files in sentences.
	Summary []string `json:"summary,omitempty"`
	// Commits lists the commits that made the change, oldest first. It lacks some if MoreCommits is set.
	Commits     []Commit `json:"commits"`
	MoreCommits bool     `json:"more_commits"`
	Changes     []Change `json:"changes"`
	// Unpinned lists the services with a new image reference that has no digest.
	Unpinned []string `json:"unpinned,omitempty"`
	// Invalid explains why the new files would be refused, or is "". Changes is then empty.
	Invalid string `json:"invalid"`
	Files   []File `json:"files"`
	// Preview is set if the new files declare a preview environment. Only the node that polls the repository sets it.
	Preview bool `json:"preview,omitempty"`
	// RemovesDeployment is set if the deployment has no files after the change.
	RemovesDeployment bool `json:"-"`
	// ForeignReader is set by NameDeployments if another environment can read a new or changed file in env/NAME/.
	ForeignReader *ForeignReader `json:"-"`

	environmentSecrets []environmentSecret
}

// Commit is a commit with its verified signer.
type Commit struct {
	ID      signing.Hash `json:"id"`
	Subject string       `json:"subject"`
	Signer  string       `json:"signer"`  // "" if the signature does not count
	Problem string       `json:"problem"` // why the signature does not count
	// IsRevoked is set if a revoked key has signed the commit.
	IsRevoked bool `json:"-"`
}

// Change is one changed setting.
type Change struct {
	Service string             `json:"service"` // "" for cluster.yaml and the trust policy
	Kind    desired.ChangeKind `json:"kind"`
	desired.FieldChange
	// Summarized is set if a sentence of Review.Summary describes the change.
	Summarized bool `json:"-"`
	// IsInDiff is set if the diff shows the setting as it takes effect.
	IsInDiff bool `json:"-"`
	// Redundant is set for an item of a list of signers, such as root.signers.1, because the whole list is a change
	// too. Only JSON and YAML output include such an item.
	Redundant bool `json:"-"`
}

// Of returns the review of a comparison. The policy identifies the signers of the commits.
func Of(c *signing.Comparison, trust *signing.Trust, now time.Time) (*Review, error) {
	return OfMerge(c, c, false, trust, now)
}

// OfMerge returns the review of a pull request. The comparison proposed leads from the pull request's fork to its head, and
// supplies the commits. The comparison merged leads from the branch to the merge, and supplies the diff, the effects and the
// dangers. It is nil if the merge does not change the unit.
//
// A tag approves the proposed change, also after the branch has changed again. The review therefore adds the dangers of that
// change if the branch may hide them: if the merge is invalid or changes other lines, or if branchWaits is set because the
// branch has an unapproved change of the unit.
func OfMerge(proposed, merged *signing.Comparison, branchWaits bool, trust *signing.Trust, now time.Time) (*Review, error) {
	r := &Review{
		Name: proposed.Scope, Base: proposed.Base, Head: proposed.Head,
		Dangers: []string{}, Commits: []Commit{}, Changes: []Change{}, Files: []File{},
	}
	if err := r.addCommits(proposed, trust, now); err != nil {
		return nil, err
	}
	if merged != nil {
		if err := r.addContent(merged, trust); err != nil {
			return nil, err
		}
	}
	if merged != nil && merged.From == proposed.From && merged.To == proposed.To {
		return r, nil
	}
	var own Review
	if err := own.addContent(proposed, trust); err != nil {
		return nil, err
	}
	if differs := r.addAbsorbedLines(own.Files[:len(proposed.Files)]); !differs && !branchWaits && r.Invalid == "" {
		return r, nil
	}
	for _, danger := range own.Dangers {
		if !slices.Contains(r.Dangers, danger) {
			r.Dangers = append(r.Dangers, "without the later changes of the branch, "+danger)
		}
	}
	return r, nil
}

func (r *Review) addContent(c *signing.Comparison, trust *signing.Trust) error {
	var former *signing.Trust
	if slices.ContainsFunc(c.Files, isSOPSChange) {
		former, _ = signing.LoadTrust(c.Source, c.Base) // nil if it is invalid
	}
	for _, change := range c.Files {
		file, err := diffFile(c.Source, change, trust, former)
		if err != nil {
			return err
		}
		r.Files = append(r.Files, file)
	}
	switch c.Unit {
	case signing.TrustUnit:
		return r.addPolicyChanges(c)
	case signing.ClusterUnit:
		return r.addClusterChanges(c)
	}
	r.RemovesDeployment = c.To.Tree.IsZero()
	r.addSecretsSummary(c, trust)
	r.addDeploymentChanges(withDeployedName(c, trust), trust)
	return nil
}

// addAbsorbedLines adds the pull request's own diff of each file in which the merge changes other lines. For example, the
// branch may already have one of the pull request's edits. A tag approves that edit too, so the reviewer must see it.
// The function reports whether it has added a file.
func (r *Review) addAbsorbedLines(proposed []File) (added bool) {
	shown := map[string]File{}
	for _, file := range r.Files {
		shown[file.Path] = file
	}
	for _, file := range proposed {
		other, found := shown[file.Path]
		if found && other.Note == file.Note && slices.Equal(other.changedLines(), file.changedLines()) {
			continue
		}
		file.Note = strings.TrimPrefix(file.Note+"; the pull request's own diff, which your tag approves, differs from the merge", "; ")
		r.Files, added = append(r.Files, file), true
	}
	return added
}

func (r *Review) addCommits(c *signing.Comparison, trust *signing.Trust, now time.Time) error {
	ids, complete := c.Commits()
	r.MoreCommits = !complete
	for _, id := range slices.Backward(ids) {
		commit, err := signing.ReadCommit(c.Source, id)
		if err != nil {
			return fmt.Errorf("read commit %s: %w", id.Short(), err)
		}
		entry := Commit{ID: id, Subject: commit.Subject()}
		if who, err := trust.SignerOf(commit, now); err != nil {
			entry.Problem = err.Error()
			entry.IsRevoked = signing.IsRevoked(err)
		} else {
			entry.Signer = who.Signer
		}
		if entry.IsRevoked {
			r.Dangers = append(r.Dangers, "commit "+id.Short()+" is signed with a revoked key, which may be stolen")
		}
		if commit.SetsRollbackFloor() {
			r.Dangers = append(r.Dangers, "commit "+id.Short()+" is a rollback floor, so no rollback can undo this change")
		}
		r.Commits = append(r.Commits, entry)
	}
	return nil
}

// withDeployedName gives a comparison's unit the name that it has on its cluster. A pull request is compared in one
// environment at a time, but the compiler treats a cluster's first environment differently from the others.
func withDeployedName(c *signing.Comparison, trust *signing.Trust) *signing.Comparison {
	if len(c.Environments) != 1 || c.To.Environment == "" {
		return c
	}
	named := *c
	for _, cluster := range trust.Clusters {
		switch name := signing.UnitName(cluster.Environments, c.Folder, c.To.Environment); name {
		case "":
		case c.Unit:
			return c
		default:
			named.Unit = name
		}
	}
	return &named
}

func (r *Review) addDeploymentChanges(c *signing.Comparison, trust *signing.Trust) {
	oldFiles, newFiles := newInputs(c.Source, c.From.Tree), newInputs(c.Source, c.To.Tree)
	after, err := compile(c, c.To, newFiles)
	if err != nil {
		r.Invalid = err.Error()
		return
	}
	before, err := compile(c, c.From, oldFiles)
	if err != nil {
		r.Dangers = append(r.Dangers, "the old files are invalid, so the effect is shown as if the deployment were new; read the whole deployment")
	}
	if isFreePreview(before) && isFreePreview(after) { // the next pull request needs no review
		before, after = before.WhenOpen, after.WhenOpen
	}
	r.Dangers = append(r.Dangers, dangers(before, after)...)
	if before != nil && after != nil {
		r.addCancelledEdits(c)
		r.addOpenRoutes(c, trust, before, after)
	}
	r.setChanges(before, after)
	// A signer with fewer rights may have written a file while nothing used it.
	for _, name := range slices.Sorted(maps.Keys(newFiles.read)) {
		file := folderOf(c) + "/" + name
		if _, used := oldFiles.read[name]; !used && !slices.ContainsFunc(c.Files, func(f signing.FileChange) bool { return f.Path == file }) {
			shown := File{Path: Printable(file), Note: "unchanged, but used for the first time"}
			shown.Summary = summarizeSecret(file, nil, newFiles.read[name], trust, nil)
			shown.setDiffs(file, nil, newFiles.read[name])
			r.Files = append(r.Files, shown)
		}
	}
}

// setChanges sets the fields that list the differences between two revisions of a deployment.
func (r *Review) setChanges(before, after *desired.Deployment) {
	r.Unpinned = desired.UnpinnedChanges(before, after)
	r.Changes = []Change{}
	for _, change := range desired.DiffWithVolumeNodes(before, after) {
		for _, value := range change.Values(before, after) {
			r.Changes = append(r.Changes, Change{Service: change.Service, Kind: change.Kind, FieldChange: value})
		}
	}
}

func isFreePreview(d *desired.Deployment) bool { return d != nil && d.WhenOpen != nil }

// addCancelledEdits adds the lines that have no effect because a later file overrides them.
func (r *Review) addCancelledEdits(c *signing.Comparison) {
	before, after := signing.NewTreeFS(c.Source, c.From.Tree), signing.NewTreeFS(c.Source, c.To.Tree)
	for _, note := range desired.CancelledEdits(before, after, c.Unit, folderOf(c), desired.Options{Environment: c.To.Environment}) {
		if !slices.Contains(r.Dangers, note.String()) {
			r.Dangers = append(r.Dangers, note.String())
		}
	}
}

// Before returns the deployment with the old content of a comparison, or nil if that is missing or invalid.
func Before(c *signing.Comparison) *desired.Deployment {
	d, _ := compile(c, c.From, signing.NewTreeFS(c.Source, c.From.Tree))
	return d
}

// After is like Before, for the new content.
func After(c *signing.Comparison) *desired.Deployment {
	d, _ := compile(c, c.To, signing.NewTreeFS(c.Source, c.To.Tree))
	return d
}

// compile returns the deployment with the given content, or nil if the content is zero or invalid.
func compile(c *signing.Comparison, content signing.Content, files fs.FS) (*desired.Deployment, error) {
	if content.Tree.IsZero() {
		return nil, nil
	}
	unit := signing.Unit{Folder: c.Folder, Environment: content.Environment}
	return claimcheck.Compile(files, c.Unit, unit, desired.Options{Ungated: true, Strict: true, IgnoreReaders: true})
}

func folderOf(c *signing.Comparison) string { return "deployments/" + cmp.Or(c.Folder, c.Unit) }

// Public returns the review without the diff and without private values, for readers who may have no access to
// the repository.
func (r *Review) Public() *Review {
	public := *r
	public.Files, public.Changes = slices.Clone(r.Files), slices.Clone(r.Changes)
	for i := range public.Files {
		public.Files[i] = File{Path: r.Files[i].Path, Note: r.Files[i].Note}
	}
	for i := range public.Changes {
		if c := &public.Changes[i]; c.Private {
			c.Old, c.New = "", ""
		}
	}
	return &public
}
