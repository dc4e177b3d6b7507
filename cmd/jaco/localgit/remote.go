package localgit

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
)

// The places for the refs of the git host that a plain fetch does not keep.
const (
	// FetchedApprovals has the host's approval tags. A plain fetch misses the tags of deleted branches.
	FetchedApprovals = "refs/jaco/approve/"
	// Proposals has the host's branches and pull requests, also after the host has deleted them.
	Proposals        = "refs/jaco/proposals/"
	currentProposals = "refs/jaco/current/"
)

// CurrentBranch returns the branch that is checked out, or "" for a detached HEAD.
func CurrentBranch(ctx context.Context, dir string) string {
	out, _ := Output(ctx, dir, "branch", "--show-current") // other commands report a broken clone
	return strings.TrimSpace(out)
}

// RemoteOf returns the remote from which a clone gets a branch. The default branch is main.
func RemoteOf(ctx context.Context, dir, branch string) string {
	out, _ := Output(ctx, dir, "remote") // other commands report a broken clone
	remotes := strings.Fields(out)
	if len(remotes) == 1 {
		return remotes[0]
	}
	for _, name := range []string{cmp.Or(branch, "main"), CurrentBranch(ctx, dir)} {
		out, _ := Output(ctx, dir, "config", "branch."+name+".remote") // git fails if it is not set
		if remote := strings.TrimSpace(out); slices.Contains(remotes, remote) {
			return remote
		}
	}
	return "origin"
}

// PushRemoteOf returns the remote that the clone's configuration selects for pushes of a branch, or "".
func PushRemoteOf(ctx context.Context, dir, branch string) string {
	// Other commands report a broken clone.
	out, _ := Output(ctx, dir, "for-each-ref", "--format=%(push:remotename)", "refs/heads/"+branch)
	return strings.Trim(out, ".\n") // a dot means the clone itself
}

// RemotesFor returns the remotes whose URL ends with the same owner and name as another URL. The hosts may differ,
// because a cluster often reaches the git host at another address.
func RemotesFor(ctx context.Context, dir, url string) (remotes []string) {
	out, _ := Output(ctx, dir, "remote", "--verbose") // other commands report a broken clone
	for line := range strings.Lines(out) {
		name, rest, _ := strings.Cut(line, "\t")
		if own, isPush := strings.CutSuffix(rest, " (push)\n"); isPush && ownerAndName(own) == ownerAndName(url) {
			remotes = append(remotes, name)
		}
	}
	return remotes
}

func ownerAndName(url string) string {
	parts := strings.FieldsFunc(strings.ToLower(url), func(r rune) bool { return r == '/' || r == ':' })
	return strings.TrimSuffix(strings.Join(parts[max(0, len(parts)-2):], "/"), ".git")
}

// Fetcher is the only code that fetches. One run of a command has one Fetcher, because each login at the git host may
// need a passphrase or the touch of a security key.
type Fetcher struct {
	// Stderr returns the writer for git's messages, and for the warning after a failure. If it is nil, they are
	// discarded.
	Stderr func() io.Writer
	// WantsProposals makes each fetch update Proposals too.
	WantsProposals bool

	attempted map[string]bool // by remote and refspec
	err       error
}

// Messages returns the result of f.Stderr.
func (f *Fetcher) Messages() io.Writer {
	if f.Stderr == nil {
		return io.Discard
	}
	return f.Stderr()
}

// Fetch updates FetchedApprovals and some branches, unless this run has already done so. The host may have deleted each
// branch but the first. Fetch reports whether it has contacted the host.
func (f *Fetcher) Fetch(ctx context.Context, dir, remote string, branches ...string) bool {
	if f.attempted == nil {
		f.attempted = map[string]bool{}
	}
	isNew := false
	for _, refspec := range f.refspecs(remote, branches) {
		isNew = isNew || !f.attempted[remote+refspec]
		f.attempted[remote+refspec] = true
	}
	if !isNew {
		return false
	}
	err := f.run(ctx, dir, remote, branches)
	if err != nil && len(branches) > 1 {
		err = f.run(ctx, dir, remote, branches[:1])
	}
	if err != nil && f.err == nil && ctx.Err() == nil {
		fmt.Fprintf(f.Messages(), "Warning: git cannot fetch from %s, so this clone may be out of date.\n", remote)
	}
	f.err = err
	return true
}

// FetchUpstream is like Fetch, for the upstream of the current branch. That branch may have none.
func (f *Fetcher) FetchUpstream(ctx context.Context, dir string) {
	const format = "--format=%(upstream:remotename) %(upstream:remoteref)"
	current := CurrentBranch(ctx, dir)
	if current == "" {
		return
	}
	out, _ := Output(ctx, dir, "for-each-ref", format, "refs/heads/"+current) // other commands report a broken clone
	remote, branch, found := strings.Cut(strings.TrimSpace(out), " refs/heads/")
	if found && remote != "." {
		f.Fetch(ctx, dir, remote, branch)
	}
}

// Expire makes the next call fetch again, because the host is known to have changed.
func (f *Fetcher) Expire() { f.attempted = nil }

// Result reports whether this run has fetched, and returns the error of its last attempt.
func (f *Fetcher) Result() (hasFetched bool, err error) {
	return f.attempted != nil && f.err == nil, f.err
}

func (f *Fetcher) refspecs(remote string, branches []string) []string {
	all := []string{"+refs/tags/approve/*:" + FetchedApprovals + "*"}
	for _, branch := range branches {
		all = append(all, "+refs/heads/"+branch+":refs/remotes/"+remote+"/"+branch)
	}
	if f.WantsProposals {
		for _, refs := range []string{"heads/*", "pull/*/head", "merge-requests/*/head"} {
			all = append(all, "+refs/"+refs+":"+currentProposals+refs)
		}
	}
	return all
}

// run fetches once. It prunes only the refs below refs/jaco/, because only those refspecs are patterns.
func (f *Fetcher) run(ctx context.Context, dir, remote string, branches []string) error {
	fetch := []string{"fetch", "--quiet", "--no-tags", "--no-write-fetch-head", "--refmap="}
	options := []string{"--prune", "--no-prune-tags", "--", remote}
	err := Run(ctx, dir, f.Messages(), slices.Concat(fetch, options, f.refspecs(remote, branches))...)
	if err == nil && f.WantsProposals {
		keep := "+" + currentProposals + "*:" + Proposals + "*"
		_, _ = Output(ctx, dir, append(fetch, "--no-prune", ".", keep)...) // one ref's name may block another's
	}
	return err
}
