// Package images implements the image update bot. It finds newer images for services that have
// x-jaco-update in their compose file, or takes their tags from CI or from another environment. It
// pushes commits that update the images, signed with the bot's own key.
//
// The bot follows these rules:
//   - It runs outside the cluster. Nodes do not have its key or write access to the repository, and
//     they verify its commits like any others.
//   - It writes only desired.ImagesFile in the folders of deployments, and approves only its own changes.
//   - It asks the cluster which revisions are approved and running. Without a token, it relies on signatures.
//   - It lowers a version only on request, and never replaces a build with an older build.
//   - It promotes only tags that are approved in the source environment, and never those of a preview.
//   - It updates a variable only if every image that uses the variable takes the same new value.
package images

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	fleetstate "github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/gitsync"
	"github.com/jaco-sh/jaco/signing"
)

const (
	// maxPushAttempts limits the number of attempts when the branch is updated concurrently. An
	// attempt fails only if another push succeeds, so this many bots can run at once.
	maxPushAttempts = 200
	// maxFailedAttempts limits the attempts that fail although the branch has not moved.
	maxFailedAttempts = 5
	// maxParallelLookups limits the number of images that are looked up concurrently.
	maxParallelLookups = 8
)

// Repository is the fleet repository that the bot updates, with its history. *gitsync.History implements it.
type Repository interface {
	signing.Source
	Fetch(ctx context.Context) (signing.Hash, error)
	// Tags returns the approval tags at the last Fetch.
	Tags() []signing.Hash
	Contains(head signing.Hash, prefix string) (bool, error)
	Push(ctx context.Context, from, to signing.Hash, objects []signing.Object) error
	PushTag(ctx context.Context, name string, tag signing.Object) error
}

var _ Repository = (*gitsync.History)(nil)

// Updater finds newer images and commits them.
type Updater struct {
	Repository Repository
	Branch     string
	Registry   Registry
	Author     Author // must have a key unless DryRun is set
	Now        func() time.Time
	// DryRun reports the changes without committing or pushing them.
	DryRun bool
	// AllowDowngrade lets Promote replace a version with a lower version.
	AllowDowngrade bool
	// Environment restricts Run to one environment. If it is empty, Run updates everything.
	Environment string
	// Backoff gives the longest delay before each further attempt. The actual delay is random.
	Backoff wait.Backoff
	// IfAllowed makes Promote skip each environment for which the bot's signature is not enough.
	IfAllowed bool
	// AskCluster makes a cluster fetch the branch, and returns its state. It is nil if the bot has no read token.
	AskCluster func(context.Context) (*ClusterState, error)
	// Warn receives problems that do not stop the run. It may be nil.
	Warn func(message string)

	cluster    *ClusterState // the last result of AskCluster, or nil
	clusterErr error         // why cluster is nil although AskCluster is set
	hasAsked   bool
}

// Change describes an image update.
type Change struct {
	Deployment string // shop or shop@prod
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
	// Superseded lists the variables that Set or Promote skipped.
	Superseded []Superseded
	// Commits lists the pushed commits, oldest first. Run makes a commit for each deployment and
	// environment, so that each can be approved, rolled out and reverted separately.
	Commits []signing.Hash
	// Revision is the last pushed commit. If Set or Promote had nothing to push, it is the commit
	// that last changed their files.
	Revision signing.Hash
	// Waiting has one line for each deployment whose commit waits, with the next step.
	Waiting []string
	// Tags lists the approval tags that the bot has pushed.
	Tags []string
	// NotAllowed lists the promotions that were skipped because of Updater.IfAllowed.
	NotAllowed []Promotion
	// Untracked is the number of images that Run has not checked, because their services do not set x-jaco-update.
	Untracked int
	// Preview is set by SetPreview and ClosePreview.
	Preview *Preview
	// Doubt is set if the run relied on a trust policy that may not be in force.
	Doubt string

	edits  []*edit // the files that the run has written, or has found up to date
	signer string  // the bot's name in the trust policy
}

// Run checks for newer images once, and pushes the updates. Failures for individual images and
// deployments are listed in the report. An error means that the run as a whole failed.
func (u *Updater) Run(ctx context.Context) (*Report, error) {
	return u.retry(ctx, func(head *snapshot) (*Report, error) { return u.poll(ctx, head) })
}

// retry fetches the branch and calls attempt with its head, until the attempt's push succeeds.
// Repeating a push whose response was lost is safe, because the next attempt finds nothing to do.
func (u *Updater) retry(ctx context.Context, attempt func(head *snapshot) (*Report, error)) (*Report, error) {
	if !u.hasAsked {
		u.askCluster(ctx)
	}
	failures := 0
	for n := 1; ; n++ {
		report, err := u.fetchAndAttempt(ctx, attempt)
		switch {
		case errors.Is(err, gitsync.ErrMoved) && n >= maxPushAttempts:
			return nil, fmt.Errorf("all %d attempts conflicted with other pushes; run the update again: %w", n, err)
		case errors.Is(err, gitsync.ErrMoved):
			failures = 0
		case !mayBeTemporary(err):
			return report, err
		default:
			if failures++; failures == maxFailedAttempts {
				return nil, err
			}
		}
		if !wait.Sleep(ctx, rand.N(u.Backoff.Delay(n-1)+1)) { //nolint:gosec // the delay only spreads the retries
			return nil, ctx.Err()
		}
	}
}

// mayBeTemporary reports whether an error may be caused by load on the git host. The host also
// refuses a push while another push has locked the branch.
func mayBeTemporary(err error) bool {
	if errors.Is(err, gitsync.ErrDenied) || errors.Is(err, gitsync.ErrGone) || errors.Is(err, gitsync.ErrHostKey) {
		return false
	}
	return errors.Is(err, gitsync.ErrRefused) || errors.Is(err, gitsync.ErrUnreachable)
}

// fetchAndAttempt calls attempt under the policy in force. If that refuses the work, and the branch has a newer policy whose
// approvals the bot cannot find, it tries that policy too.
func (u *Updater) fetchAndAttempt(ctx context.Context, attempt func(head *snapshot) (*Report, error)) (*Report, error) {
	head, policy, err := u.fetch(ctx)
	if err != nil {
		return nil, err
	}
	run := func() (*Report, error) {
		report, err := attempt(head)
		if err == nil {
			u.reportOutcome(ctx, head, report)
		}
		return report, err
	}
	report, err := run()
	if err == nil && len(report.NotAllowed) > 0 {
		report.Doubt = policy.Doubt()
	}
	isRetried := func(err error) bool { return errors.Is(err, gitsync.ErrMoved) || mayBeTemporary(err) }
	if err == nil || isRetried(err) || policy.Unverified == nil {
		return report, err
	}
	// Without an environment, the bot would write a shared file, which counts under the policy in force too.
	if slices.ContainsFunc(policy.Environments, func(name string) bool { return !policy.Unverified.Declares(name) }) {
		return nil, err
	}
	head.trust, head.isPolicyUnverified = policy.Unverified, true
	report, errUnverified := run()
	switch {
	case errUnverified == nil:
		report.Doubt = policy.Doubt()
		return report, nil
	case isRetried(errUnverified):
		return nil, errUnverified
	}
	return nil, err
}

// fetch returns the head of the branch, under the policy in force.
func (u *Updater) fetch(ctx context.Context) (*snapshot, fleetstate.Policy, error) {
	id, err := u.Repository.Fetch(ctx)
	if err != nil {
		return nil, fleetstate.Policy{}, err
	}
	branch, cluster := u.branchAt(id), u.clusterAt(id)
	if cluster != nil {
		branch.Node = cluster.Node
	}
	policy, trustErr := branch.Policy()
	head, err := readSnapshot(u.Repository, id, policy.Trust)
	if err != nil {
		return nil, policy, err
	}
	head.trustErr = trustErr
	head.isPolicyUnverified = policy.Unknown != nil
	head.cluster = cluster
	return head, policy, nil
}

// branchAt returns the branch as it was at a commit, with the tags of the last fetch.
func (u *Updater) branchAt(commit signing.Hash) *fleetstate.Branch {
	return &fleetstate.Branch{Source: u.Repository, Name: u.Branch, Tip: commit, Tags: u.Repository.Tags(), Now: u.Now}
}

// poll makes one attempt to find updates and push them on top of the given branch head.
func (u *Updater) poll(ctx context.Context, head *snapshot) (*Report, error) {
	if u.Environment != "" && (head.trust == nil || !head.trust.Declares(u.Environment)) {
		return nil, fmt.Errorf("trust.yaml does not list %s under environments", u.Environment)
	}
	report := &Report{}
	tracked, err := u.readTrackedImages(head, report)
	if err != nil {
		return nil, fmt.Errorf("read the repository: %w", err)
	}
	edits, err := u.findUpdates(ctx, head, tracked, report)
	if err != nil {
		return nil, err
	}
	builder := newCommitBuilder(u.Repository, head.commit.ID)
	for _, e := range edits {
		if !u.DryRun {
			if report.signer, err = u.signer(head); err != nil {
				return nil, err
			}
			if err := u.commit(builder, []*edit{e}, "update", report); err != nil {
				return nil, err
			}
			report.edits = append(report.edits, e)
		}
		report.Changes = append(report.Changes, e.changes...)
	}
	slices.SortStableFunc(report.Problems, func(a, b Problem) int { return strings.Compare(a.Deployment, b.Deployment) })
	if len(report.Commits) == 0 {
		return report, nil
	}
	return report, u.Repository.Push(ctx, head.commit.ID, builder.head, builder.objects)
}

// trackedImage is a variable in a deployment that holds an image's tag.
type trackedImage struct {
	target Target
	desired.ImageUpdate
}

// readTrackedImages returns the tracked images of all deployments.
func (u *Updater) readTrackedImages(head *snapshot, report *Report) ([]trackedImage, error) {
	folders, err := fs.ReadDir(head.files, deployments)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var tracked []trackedImage
	for _, folder := range folders {
		targets, err := head.targets(folder.Name())
		if err != nil {
			report.Problems = append(report.Problems, Problem{Deployment: folder.Name(), Err: err})
		}
		for _, t := range targets {
			if u.Environment != "" && t.Environment != u.Environment || head.isPreview(t) {
				continue
			}
			updates, err := head.variables(t)
			if err != nil {
				report.Problems = append(report.Problems, Problem{Deployment: t.String(), Err: err})
				continue
			}
			report.Untracked += head.countUntracked(t)
			tracked = append(tracked, trackVariables(t, updates, report)...)
		}
	}
	return tracked, nil
}

// trackVariables returns one tracked image for each variable that the bot polls. If the services
// that share a variable need different values, it reports a problem and omits the variable.
func trackVariables(t Target, updates []desired.ImageUpdate, report *Report) []trackedImage {
	var tracked []trackedImage
	seen := map[string]bool{}
	for _, u := range updates {
		if seen[u.Variable] || u.Chooser != desired.ChosenByPolling {
			continue
		}
		seen[u.Variable] = true
		other := slices.IndexFunc(updates, func(o desired.ImageUpdate) bool {
			return o.Variable == u.Variable && o.Chooser != desired.ChosenManually && (o.Chooser != u.Chooser || rangeOf(o) != rangeOf(u))
		})
		switch {
		case u.Conflict != "":
			report.Problems = append(report.Problems, Problem{t.String(), u.Image, errors.New("not updated: " + u.Conflict)})
		case other >= 0:
			report.Problems = append(report.Problems, Problem{t.String(), u.Image, fmt.Errorf("not updated: %w", errDifferentUpdates(u, updates[other]))})
		default:
			tracked = append(tracked, trackedImage{t, u})
		}
	}
	return tracked
}

func errDifferentUpdates(a, b desired.ImageUpdate) error {
	return fmt.Errorf("services %s and %s share %s, but differ in x-jaco-update; give each service its own variable", a.Service, b.Service, a.Variable)
}

func rangeOf(u desired.ImageUpdate) string {
	if u.Versions == nil {
		return ""
	}
	return u.Versions.String()
}

// findUpdates queries the registries for all images, and returns an edit for each target that has
// newer images. It adds problems to the report.
func (u *Updater) findUpdates(ctx context.Context, head *snapshot, tracked []trackedImage, report *Report) ([]*edit, error) {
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
		return nil, err
	}
	var edits []*edit
	for i, w := range tracked {
		switch {
		case errs[i] != nil:
			report.Problems = append(report.Problems, Problem{w.target.String(), w.Image, errs[i]})
		case values[i] != w.Value:
			if len(edits) == 0 || edits[len(edits)-1].target != w.target {
				e, err := newEdit(head, w.target)
				if err != nil {
					return nil, err
				}
				e.isPolled = true
				edits = append(edits, e)
			}
			edits[len(edits)-1].setTag(w.ImageUpdate, values[i])
		}
	}
	return edits, nil
}

// newest returns the new value for an image's tag variable. The value always includes a digest, so
// that every node runs exactly the signed image even if the tag is moved.
func (u *Updater) newest(ctx context.Context, w trackedImage) (string, error) {
	tag := tagOf(w.Value)
	switch {
	case w.Versions != nil:
		tags, err := u.Registry.Tags(ctx, w.Image)
		if err != nil {
			return "", err
		}
		newest := choose(w.Versions, tag, tags)
		switch {
		case newest == "" && tag != "":
			return "", fmt.Errorf("tag %s is not a version, so it cannot be compared with other tags; set a version in %s: %s=1.2.3",
				tag, desired.ImagesFile, w.Variable)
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
