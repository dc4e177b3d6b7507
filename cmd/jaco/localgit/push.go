package localgit

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/jaco-sh/jaco/signing"
)

// Ref is the new value of a ref on the git host.
type Ref struct {
	Name string       // such as refs/heads/main
	ID   signing.Hash // zero deletes the ref
}

// The reasons for which Push can fail. After any other error, the result of the push is unknown.
var (
	ErrRejected = errors.New("the git host has rejected the push")
	ErrMoved    = errors.New("another push was faster")
	// ErrOnlyBranch means that the host has accepted the branch, but not its tags.
	ErrOnlyBranch = errors.New("the git host has accepted the commit, but has rejected the push")
)

// lostRace matches the reasons that hosts give if a ref has changed during a push.
var lostRace = regexp.MustCompile(`failed to update ref|(cannot|failed to) lock|incorrect old value|transaction failed`)

// Push sends refs to a remote. Git writes the host's messages, and its prompts, to messages. If isAtomic is set, a host
// that supports it accepts all refs or none.
func Push(ctx context.Context, dir, remote string, messages io.Writer, isAtomic bool, refs ...Ref) error {
	args := []string{"-c", "advice.pushUpdateRejected=false", "push", "--porcelain", "--quiet", "--no-follow-tags"}
	if isAtomic {
		args = append(args, "--atomic")
	}
	args = append(args, "--", remote)
	for _, ref := range refs {
		id, _ := ref.ID.MarshalText() // it is empty for the zero hash
		args = append(args, string(id)+":"+ref.Name)
	}
	var stderr strings.Builder
	cmd := command(ctx, dir, args...)
	cmd.Stderr = io.MultiWriter(messages, &stderr)
	out, err := cmd.Output()
	results := readResults(string(out), messages)
	if err == nil {
		return nil
	}
	if rejection := firstRejection(results); rejection != nil {
		return rejection
	}
	if isAtomic && strings.Contains(stderr.String(), "--atomic") { // git names the option in every language
		return Push(ctx, dir, remote, messages, false, refs...)
	}
	return fmt.Errorf("git cannot push to %s: %w", remote, err)
}

// refResult is a line of "git push --porcelain".
type refResult struct {
	name       string
	isRejected bool
	summary    string
}

// readResults parses the output of "git push --porcelain". It copies the output of a pre-push hook to messages.
func readResults(out string, messages io.Writer) (results []refResult) {
	for line := range strings.Lines(out) {
		fields := strings.Split(strings.TrimSuffix(line, "\n"), "\t") // the flag, the refspec and the summary
		switch {
		case len(fields) == 3 && len(fields[0]) == 1:
			_, name, _ := strings.Cut(fields[1], ":")
			results = append(results, refResult{name: name, isRejected: fields[0] == "!", summary: fields[2]})
		case line != "Done\n" && !strings.HasPrefix(line, "To "):
			fmt.Fprint(messages, line)
		}
	}
	return results
}

// firstRejection returns the error for the results of a push, or nil if no ref was rejected.
func firstRejection(results []refResult) error {
	rejection := ErrRejected
	for _, r := range results {
		if !r.isRejected && strings.HasPrefix(r.name, "refs/heads/") {
			rejection = ErrOnlyBranch
		}
	}
	for _, r := range results {
		if !r.isRejected || strings.Contains(r.summary, "(atomic push fail") {
			continue
		}
		reason, isByHost := strings.CutPrefix(r.summary, "[remote rejected] ")
		switch {
		case isByHost && !lostRace.MatchString(reason):
			return fmt.Errorf("%w to %s: %q", rejection, r.name, strings.Trim(reason, "()"))
		case isByHost || strings.HasPrefix(reason, "[rejected]"):
			return fmt.Errorf("push %s: %w", r.name, ErrMoved)
		}
	}
	return nil
}
