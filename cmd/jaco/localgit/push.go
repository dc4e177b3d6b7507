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
	cmd := command(ctx, dir, args...)
	cmd.Stderr = messages
	report, err := cmd.Output()
	if err == nil {
		return nil
	}
	if rejection := firstRejection(string(report)); rejection != nil {
		return rejection
	}
	if isAtomic && ctx.Err() == nil { // git reports no ref if the host has no atomic pushes
		return Push(ctx, dir, remote, messages, false, refs...)
	}
	return fmt.Errorf("git cannot push to %s: %w", remote, err)
}

// firstRejection returns the error for the output of "git push --porcelain", or nil if no ref was rejected.
func firstRejection(report string) error {
	for line := range strings.Lines(report) {
		fields := strings.Split(strings.TrimSpace(line), "\t") // the flag, the refspec and the summary
		if len(fields) != 3 || fields[0] != "!" || strings.Contains(fields[2], "(atomic push fail") {
			continue
		}
		_, name, _ := strings.Cut(fields[1], ":")
		reason, isByHost := strings.CutPrefix(fields[2], "[remote rejected] ")
		switch {
		case isByHost && !lostRace.MatchString(reason):
			return fmt.Errorf("%w to %s: %q", ErrRejected, name, strings.Trim(reason, "()"))
		case isByHost || strings.HasPrefix(reason, "[rejected]"):
			return fmt.Errorf("push %s: %w", name, ErrMoved)
		}
	}
	return nil
}
