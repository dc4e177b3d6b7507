package approve

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/signing"
)

// Follower waits until deployments have converged or failed, and prints the results. Progress goes to notes.
type Follower func(ctx context.Context, client *rpc.Client, deployments []string, out, notes io.Writer) error

// followRollouts waits for the deployments that signed changes start.
func (s *reviewSession) followRollouts(
	ctx context.Context,
	client *rpc.Client,
	environments []string,
	signed []reviewTag,
) error {
	units := startedUnits(environments, signed)
	if len(units) == 0 {
		return nil
	}
	return s.follow(ctx, client, units, s.out, s.stderr)
}

// startedUnits returns the deployments of a cluster for which signed changes have all their approvals.
func startedUnits(environments []string, signed []reviewTag) (units []string) {
	for _, tag := range signed {
		unit, err := cli.DeploymentIn(environments, tag.scope)
		isDeployment := err == nil && unit != signing.TrustUnit && unit != signing.ClusterUnit
		isApproved := len(tag.outcome.outcomes) > 0 && tag.outcome.outcomes[0].State == review.Approved
		starts := isApproved && !tag.staysRolledBack
		if isDeployment && starts && !slices.Contains(units, unit) {
			units = append(units, unit)
		}
	}
	return units
}

// waitingOutcomes returns the outcomes of the changes that lack approvals. The first tag for a scope decides.
func waitingOutcomes(tags []reviewTag) (waiting []review.Outcome) {
	seen := map[string]bool{}
	for _, tag := range tags {
		for _, o := range tag.outcome.outcomes {
			if o.State == review.Waits && !seen[tag.scope] {
				waiting = append(waiting, o)
			}
		}
		seen[tag.scope] = true
	}
	return waiting
}

// printWaiting prints who must approve the signed changes next, and reports whether any of them waits.
func (s *reviewSession) printWaiting(signed []reviewTag) bool {
	var lines []string
	for _, o := range waitingOutcomes(signed) {
		line := fmt.Sprintf("Next, %s runs: %s", awaitedSigner(o), reviewCommand)
		if !slices.Contains(lines, line) {
			lines = append(lines, line)
			fmt.Fprintln(s.out, line)
		}
	}
	return len(lines) > 0
}

// awaitedSigner names the people who can give the next approval, such as "bob or carol".
func awaitedSigner(o review.Outcome) string {
	if len(o.Eligible) == 0 {
		return "a signer"
	}
	return review.Printable(signing.AwaitedSigners(1, o.Eligible))
}
