package approve

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/signing"
)

// interventionTask starts or ends maintenance, or a replica count.
type interventionTask struct {
	signing.Intervention
}

func (t interventionTask) review(ctx context.Context, s *reviewSession) error {
	return s.inCluster(ctx, true, func(ctx context.Context, client *rpc.Client, r *clusterReviewer) error {
		d, err := t.selectDeployment(r)
		if err != nil {
			return err
		}
		if t.Ends && t.Service == "" && !t.isInForce(d) {
			return resumeOther(ctx, s, client, r, d)
		}
		p, err := t.prepare(ctx, r, d)
		if err != nil {
			return err
		}
		pushed, err := s.presentRequest(ctx, client, &p)
		switch {
		case err != nil || !s.sign:
			return err
		case !pushed:
			return errNotSigned
		case t.Action == signing.ActionScale:
			return t.followScale(ctx, s, client, d)
		}
		return nil
	})
}

// selectDeployment returns the selected deployment. A count can be ended after its service was removed.
func (t interventionTask) selectDeployment(r *clusterReviewer) (*status.Deployment, error) {
	if t.Ends {
		return cli.SelectTarget(r.status, cli.Target{Deployment: r.unit})
	}
	return cli.SelectTarget(r.status, cli.Target{Deployment: r.unit, Service: t.Service})
}

func (t interventionTask) isInForce(d *status.Deployment) bool {
	return slices.ContainsFunc(d.Interventions, func(o status.Intervention) bool {
		return o.Action == t.Action && o.Service == t.Service
	})
}

// resumeOther handles --resume for a deployment that is not in maintenance.
func resumeOther(
	ctx context.Context, s *reviewSession, client *rpc.Client, r *clusterReviewer, d *status.Deployment,
) error {
	switch {
	case len(d.Interventions) == 1:
		end := signing.Intervention{Action: signing.ActionScale, Service: d.Interventions[0].Service, Ends: true}
		return interventionTask{end}.review(ctx, s)
	case len(d.Interventions) > 1:
		var commands []string
		for _, o := range d.Interventions {
			commands = append(commands, "  "+review.Printable(o.Resume))
		}
		return cli.WithHint(fmt.Errorf("%s has several scaled services", d.DisplayName()),
			"Name one of them:\n"+strings.Join(commands, "\n"))
	case d.Outcome.State == status.OutcomeWithdrawn:
		return s.reviewRequest(ctx, client, r, &request{action: signing.ActionRetry})
	}
	return fmt.Errorf("%s is not in maintenance, scaled or rolled back", d.DisplayName())
}

// prepare describes the tag. It returns an error if the cluster would refuse the tag.
func (t interventionTask) prepare(
	ctx context.Context, r *clusterReviewer, d *status.Deployment,
) (preparedRequest, error) {
	name := d.DisplayName()
	subject := strings.TrimSuffix(name+"/"+t.Service, "/")
	p := preparedRequest{revision: d.Target, timeout: requestTimeout}
	switch {
	case d.Target == "":
		return p, fmt.Errorf("%s has no approved revision; see `jaco status %[1]s`", name)
	case t.Ends && !t.isInForce(d):
		return p, fmt.Errorf("%s runs its declared number of replicas", subject)
	case t.Ends && t.Service == "":
		p.title = "End the maintenance of " + name
		p.notes = []string{"Its routes serve clients again."}
	case t.Ends:
		p.title = "Return " + subject + " to its declared number of replicas"
	case t.Service == "":
		p.title = "Put " + name + " in maintenance"
		p.notes = []string{
			"Its HTTP routes respond with status 503, and its TCP routes refuse connections.",
			"The containers and jobs keep running, and published ports stay open.",
		}
	default:
		p.title = fmt.Sprintf("Scale %s from %d to %d", subject, d.Services[0].Desired, t.Replicas)
	}
	p.question = p.title + "?"
	p.tag = reviewTag{name: t.TagName(name, fmt.Sprint(tagNumber())), message: p.title}
	if t.Ends {
		return p, nil
	}
	resume := verified.InterventionCommand(name, t.End())
	p.notes = append(p.notes, "No commit ends this. To end it, run: "+resume)
	return p, t.check(ctx, r, d)
}

// check applies the cluster's rule to the files of the revision that runs.
func (t interventionTask) check(ctx context.Context, r *clusterReviewer, d *status.Deployment) error {
	revision := d.Target
	if d.Outcome.IsRolledBack() {
		revision = d.Revision
	}
	c, _, err := r.compare(ctx, r.unit, revision, d.Environment, revision)
	if err != nil {
		return err
	}
	return verified.CheckIntervention(d.DisplayName(), review.After(c), t.Intervention)
}

// followScale waits until the service has as many healthy replicas as it should, and no others. It ignores the rest of
// the deployment, which may be failing.
func (t interventionTask) followScale(
	ctx context.Context, s *reviewSession, client *rpc.Client, d *status.Deployment,
) error {
	ctx, cancel := context.WithTimeoutCause(ctx, rollbackTimeout, cli.ErrTimeout)
	defer cancel()
	var last string
	err := client.WatchStatus(ctx, d.Name, func(st *status.Status) error {
		now, err := cli.SelectTarget(st, cli.Target{Deployment: d.Name, Service: t.Service})
		if err != nil {
			return cli.ErrStopWatch // the service was removed
		}
		service := &now.Services[0]
		live := 0
		for _, replica := range service.Replicas {
			if !replica.Phase.Final() {
				live++
			}
		}
		progress := fmt.Sprintf("%s has %d of %d replicas healthy", t.Service, service.Healthy, service.Desired)
		last = cluster.JoinReasons(progress, service.Reason)
		if live > service.Desired || service.Healthy < service.Desired {
			return nil
		}
		fmt.Fprintln(s.out, review.Printable(progress))
		return cli.ErrStopWatch
	})
	if errors.Is(err, cli.ErrStopWatch) {
		return nil
	}
	return cli.TimeoutError(ctx, err, rollbackTimeout, last)
}
