// Package images implements the image update bot. It finds newer images for services that have
// x-jaco-update in their compose file, and pushes commits that update them, signed with the bot's
// own key.
//
// The bot follows these rules:
//   - It runs outside the cluster. Nodes do not have its key or write access to the repository, and
//     they verify its commits like any others.
//   - It writes only desired.ImagesFile in the folders of deployments.
//   - It never downgrades an image.
//   - It updates a variable only if every image that uses the variable takes the same new value.
package images

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/gitsync"
	"github.com/jaco-sh/jaco/signing"
)

const (
	deployments = "deployments"
	// maxPushAttempts limits the number of attempts when the branch is updated concurrently.
	maxPushAttempts = 5
	// maxParallelLookups limits the number of images that are looked up concurrently.
	maxParallelLookups = 8
)

// Repository is the fleet repository that the bot updates. *gitsync.Mirror implements it.
type Repository interface {
	signing.Source
	Fetch(ctx context.Context) (signing.Hash, error)
	Push(ctx context.Context, from, to signing.Hash, objects []signing.Object) error
}

var _ Repository = (*gitsync.Mirror)(nil)

// Updater finds newer images and commits them.
type Updater struct {
	Repository Repository
	Branch     string
	Registry   Registry
	Author     Author // must have a key unless DryRun is set
	Now        func() time.Time
	// DryRun reports the changes without committing or pushing them.
	DryRun bool
}

// Change describes an image update.
type Change struct {
	Deployment string
	Image      string
	Variable   string
	From, To   string // TAG or TAG@DIGEST; From is "" if there was no tag before
}

// Problem describes an image or a deployment that could not be checked for updates.
type Problem struct {
	Deployment string
	Image      string // "" if the deployment's files are invalid
	Err        error
}

// Report is the result of a run.
type Report struct {
	Changes  []Change  // sorted by deployment
	Problems []Problem // sorted by deployment
	// Commits lists the pushed commits, oldest first. Each deployment gets its own commit, so that
	// it can be approved, rolled out and reverted separately.
	Commits []signing.Hash
	// Waiting has one line for each deployment whose commit needs more approvals. The line names
	// the eligible signers.
	Waiting []string
}

// Run checks for newer images once, and pushes the updates. Failures for individual images and
// deployments are listed in the report. An error means that the run as a whole failed.
func (u *Updater) Run(ctx context.Context) (*Report, error) {
	for attempt := 1; ; attempt++ {
		head, err := u.Repository.Fetch(ctx)
		if err != nil {
			return nil, err
		}
		report, err := u.attempt(ctx, head)
		if !errors.Is(err, gitsync.ErrMoved) {
			return report, err
		}
		if attempt == maxPushAttempts {
			return nil, fmt.Errorf("all %d attempts conflicted with other pushes; run the update again: %w", maxPushAttempts, err)
		}
	}
}

// attempt makes one attempt to find updates and push them on top of the given branch head.
func (u *Updater) attempt(ctx context.Context, head signing.Hash) (*Report, error) {
	commit, err := signing.ReadCommit(u.Repository, head)
	if err != nil {
		return nil, fmt.Errorf("read the repository: %w", err)
	}
	files := signing.NewTreeFS(u.Repository, commit.Tree)
	report := &Report{}
	tracked, err := readTrackedImages(files, report)
	if err != nil {
		return nil, fmt.Errorf("read the repository: %w", err)
	}
	if err := u.findUpdates(ctx, tracked, report); err != nil {
		return nil, err
	}
	if len(report.Changes) == 0 || u.DryRun {
		return report, nil
	}
	builder := newCommitBuilder(u.Repository, head)
	if err := u.commitAll(builder, files, report); err != nil {
		return nil, err
	}
	return report, u.Repository.Push(ctx, head, builder.head, builder.objects)
}

// trackedImage is a variable in a deployment that holds an image's tag.
type trackedImage struct {
	deployment string
	desired.ImageUpdate
}

// readTrackedImages returns the tracked images of all deployments.
func readTrackedImages(files fs.FS, report *Report) ([]trackedImage, error) {
	folders, err := fs.ReadDir(files, deployments)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var tracked []trackedImage
	for _, folder := range folders {
		if !folder.IsDir() {
			continue
		}
		in := path.Join(deployments, folder.Name())
		below, err := fs.Sub(files, in)
		if err != nil {
			return nil, err
		}
		updates, err := desired.ImageUpdates(below, folder.Name(), in)
		if err != nil {
			report.Problems = append(report.Problems, Problem{Deployment: folder.Name(), Err: err})
			continue
		}
		tracked = append(tracked, trackVariables(folder.Name(), updates, report)...)
	}
	return tracked, nil
}

// trackVariables returns one tracked image for each variable of a deployment. If the services that
// share a variable need different values, it reports a problem and omits the variable.
func trackVariables(deployment string, updates []desired.ImageUpdate, report *Report) []trackedImage {
	var tracked []trackedImage
	seen := map[string]bool{}
	for _, u := range updates {
		if seen[u.Variable] {
			continue
		}
		seen[u.Variable] = true
		other := slices.IndexFunc(updates, func(o desired.ImageUpdate) bool { return o.Variable == u.Variable && rangeOf(o) != rangeOf(u) })
		switch {
		case u.Conflict != "":
			report.Problems = append(report.Problems, Problem{deployment, u.Image, errors.New("not updated: " + u.Conflict)})
		case other >= 0:
			report.Problems = append(report.Problems, Problem{deployment, u.Image, fmt.Errorf(
				"not updated: services %s and %s share %s, but differ in x-jaco-update; give each service its own variable", u.Service, updates[other].Service, u.Variable)})
		default:
			tracked = append(tracked, trackedImage{deployment, u})
		}
	}
	return tracked
}

func rangeOf(u desired.ImageUpdate) string {
	if u.Versions == nil {
		return ""
	}
	return u.Versions.String()
}

// findUpdates queries the registries for all images, and adds the changes and problems to the
// report.
func (u *Updater) findUpdates(ctx context.Context, tracked []trackedImage, report *Report) error {
	values := make([]string, len(tracked))
	errs := make([]error, len(tracked))
	var all errgroup.Group
	all.SetLimit(maxParallelLookups)
	for i, w := range tracked {
		all.Go(func() error {
			values[i], errs[i] = u.newest(ctx, w)
			return nil
		})
	}
	_ = all.Wait() // the goroutines always return nil
	if err := context.Cause(ctx); err != nil {
		return err
	}
	for i, w := range tracked {
		switch {
		case errs[i] != nil:
			report.Problems = append(report.Problems, Problem{w.deployment, w.Image, errs[i]})
		case values[i] != w.Value:
			report.Changes = append(report.Changes, Change{w.deployment, w.Image, w.Variable, w.Value, values[i]})
		}
	}
	slices.SortStableFunc(report.Problems, func(a, b Problem) int { return strings.Compare(a.Deployment, b.Deployment) })
	return nil
}

// newest returns the new value for an image's tag variable. The value always includes a digest, so
// that every node runs exactly the signed image even if the tag is moved.
func (u *Updater) newest(ctx context.Context, w trackedImage) (string, error) {
	tag, _, _ := strings.Cut(w.Value, "@")
	switch {
	case w.Versions != nil:
		tags, err := u.Registry.Tags(ctx, w.Image)
		if err != nil {
			return "", err
		}
		newest := choose(w.Versions, tag, tags)
		switch {
		case newest == "" && tag != "":
			return "", fmt.Errorf("tag %s is not a version, so it cannot be compared with other tags; set a version in %s: %s=1.2.3", tag, desired.ImagesFile, w.Variable)
		case newest == "":
			return "", fmt.Errorf("none of the image's %d tags is a version in the range %s", len(tags), w.Versions)
		}
		tag = newest
	case tag == "":
		return "", fmt.Errorf("the image has no tag to resolve to a digest; set a tag in %s: %s=latest", desired.ImagesFile, w.Variable)
	}
	digest, err := u.Registry.Digest(ctx, w.Image, tag)
	return tag + "@" + digest, err
}

// commitAll makes a commit for each deployment that has changes.
func (u *Updater) commitAll(builder *commitBuilder, files fs.FS, report *Report) error {
	before, err := signing.ReadCommit(builder, builder.head)
	if err != nil {
		return err
	}
	trust, err := signing.LoadTrust(builder, builder.head)
	if err != nil {
		return fmt.Errorf("not a fleet repository: %w", err)
	}
	for changes := range byDeployment(report.Changes) {
		file := path.Join(deployments, changes[0].Deployment, desired.ImagesFile)
		text, err := fs.ReadFile(files, file)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("read %s: %w", file, err)
		}
		tags := map[string]string{}
		for _, c := range changes {
			tags[c.Variable] = c.To
		}
		commit, err := builder.commit(&u.Author, file, desired.SetImageTags(string(text), tags), commitMessage(changes, u.Branch), u.Now())
		if err != nil {
			return fmt.Errorf("commit %s: %w", file, err)
		}
		// Check the signature first, because a refused commit would block all later commits.
		signer, err := trust.SignerOf(commit, u.Now())
		if err != nil {
			return fmt.Errorf("nothing was pushed, because the cluster would refuse the commit: %w; trust.yaml must list the bot's public key, with class: bot", err)
		}
		report.Commits = append(report.Commits, commit.ID)
		waits, err := u.missingApprovals(builder, trust, before.Tree, commit.Tree, signer.Signer)
		if err != nil {
			return err
		}
		if waits != "" {
			report.Waiting = append(report.Waiting, changes[0].Deployment+" "+waits)
		}
		before = commit
	}
	return nil
}

// missingApprovals describes the approvals that a commit needs in addition to the signer's, or
// returns "" if it needs none.
func (u *Updater) missingApprovals(src signing.Source, trust *signing.Trust, before, after signing.Hash, signer string) (string, error) {
	units, err := signing.UnitsOfTree(src, before)
	if err != nil {
		return "", err
	}
	review, err := trust.Review(src, before, after, units, u.Now())
	if err != nil {
		return "", err
	}
	for _, unit := range review.Units {
		for _, needs := range unit.Needs {
			others := slices.DeleteFunc(slices.Clone(needs.Eligible), func(name string) bool { return name == signer })
			if missing := needs.Need - (len(needs.Eligible) - len(others)); missing > 0 {
				return fmt.Sprintf("waits for approval by %d of: %s", missing, strings.Join(others, ", ")), nil
			}
		}
	}
	return "", nil
}

// byDeployment yields the changes grouped by deployment. The changes must be sorted.
func byDeployment(changes []Change) func(yield func([]Change) bool) {
	return func(yield func([]Change) bool) {
		for len(changes) > 0 {
			end := slices.IndexFunc(changes, func(c Change) bool { return c.Deployment != changes[0].Deployment })
			if end < 0 {
				end = len(changes)
			}
			if !yield(changes[:end]) {
				return
			}
			changes = changes[end:]
		}
	}
}

// commitMessage returns the message for one deployment's commit. It includes the Deploy-Target
// trailer that require_target needs.
func commitMessage(changes []Change, branch string) string {
	var text strings.Builder
	if c := changes[0]; len(changes) == 1 {
		tag, _, _ := strings.Cut(c.To, "@")
		fmt.Fprintf(&text, "%s: update %s to %s\n\n", c.Deployment, c.Image, tag)
	} else {
		fmt.Fprintf(&text, "%s: update %d images\n\n", c.Deployment, len(changes))
	}
	for _, c := range changes {
		from := c.From
		if from == "" {
			from = "no tag"
		}
		fmt.Fprintf(&text, "%s\n  from %s\n  to   %s\n", c.Image, from, c.To)
	}
	fmt.Fprintf(&text, "\nDeploy-Target: %s\n", branch)
	return text.String()
}
