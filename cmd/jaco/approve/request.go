package approve

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/signing"
)

// request is the task of a restart, a retry, a backup or a one-off command.
type request struct {
	action  signing.Action
	service string // for a restart or a command
	command signing.Command
}

// preparedRequest is a request tag with its description. It has no diff, because the tag changes no file.
type preparedRequest struct {
	title    string
	notes    []string
	question string
	tag      reviewTag // without its commit
	revision string    // the commit to tag, which may not be fetched yet
	// timeout is how long the command follows the request.
	timeout time.Duration
}

// requestTimeout limits how long the command follows a rollout, and backupTimeout does so for a backup.
const (
	requestTimeout = 15 * time.Minute
	backupTimeout  = 6 * time.Hour
)

// prepare returns the tag for a request to deployment d. It returns an error if the status shows that the tag would be refused.
func (q *request) prepare(st *status.Status, d *status.Deployment) (p preparedRequest, err error) {
	switch q.action {
	case signing.ActionRestart:
		p, err = q.restart(st, d)
	case signing.ActionRetry:
		p, err = retry(d)
	case signing.ActionBackup:
		p, err = backup(st, d)
	default:
		p = q.exec(d)
	}
	p.tag.name = fmt.Sprintf("%s/%s/%d", q.action, q.subject(d), tagNumber())
	p.revision, p.timeout = cmp.Or(p.revision, d.Target), cmp.Or(p.timeout, requestTimeout)
	if err == nil && p.revision == "" {
		err = fmt.Errorf("%s has no approved revision; see `jaco status %[1]s`", d.DisplayName())
	}
	return p, err
}

// subject returns DEPLOYMENT or DEPLOYMENT/SERVICE.
func (q *request) subject(d *status.Deployment) string {
	return strings.TrimSuffix(d.DisplayName()+"/"+q.service, "/")
}

// restart needs a deployment that holds only the selected service.
func (q *request) restart(st *status.Status, d *status.Deployment) (preparedRequest, error) {
	s, name := &d.Services[0], q.subject(d)
	if slices.ContainsFunc(st.Jobs, func(j status.Job) bool { return j.Deployment == d.Name && j.Job == s.Name }) {
		return preparedRequest{}, fmt.Errorf("%s is a job and cannot be restarted; see docs/deploy/jobs.md for how to run it again", name)
	}
	return preparedRequest{
		title: "Restart of " + name,
		notes: []string{
			fmt.Sprintf("An update replaces %d %s with the same image and settings.", s.Desired, cluster.OneOrMany(s.Desired, "replica", "replicas")),
			"A replica with a volume or a fixed host port is down until its replacement is ready.",
		},
		question: "Restart " + name + "?",
		tag:      reviewTag{message: "Restart " + name},
	}, nil
}

func retry(d *status.Deployment) (preparedRequest, error) {
	name := d.DisplayName()
	switch {
	case d.AwaitsPerson:
		return preparedRequest{
			title:    "End of the rollback of " + name,
			notes:    []string{"Revision " + terminal.ShortID(d.Target) + " is rolled out, with its migrations. Bots can then deploy again."},
			question: "End the rollback of " + name + "?",
			tag:      reviewTag{message: "End the rollback of " + name},
		}, nil
	case d.Outcome.State == status.OutcomeWithdrawn:
		return preparedRequest{}, fmt.Errorf("%s was rolled back on request, which a retry cannot undo; to deploy the withdrawn change again, %s",
			name, verified.UndoAdvice)
	case d.Revision == d.Target && !d.Outcome.IsStuck():
		return preparedRequest{}, fmt.Errorf("%s has no revision that was rolled back or paused", name)
	}
	p := preparedRequest{
		title:    "Retry of " + name + " at " + terminal.ShortID(d.Target),
		notes:    []string{"The revision is rolled out again, with its migrations and without a canary."},
		question: "Retry " + name + "?",
		tag:      reviewTag{message: "Retry " + name},
	}
	if problems := d.Explain(); len(problems) > 0 && len(problems[len(problems)-1].Details) > 0 {
		cause, _, _ := strings.Cut(problems[len(problems)-1].Details[0], "\n")
		p.notes = append(p.notes, "It has failed with: "+cause)
	}
	return p, nil
}

func backup(st *status.Status, d *status.Deployment) (preparedRequest, error) {
	name := d.DisplayName()
	p := preparedRequest{title: "Backup of " + name, question: "Back up " + name + "?", tag: reviewTag{message: "Back up " + name}, timeout: backupTimeout}
	for i := range st.Backups {
		if b := &st.Backups[i]; b.Deployment == d.Name {
			p.notes = append(p.notes, name+b.Label()+" will be saved to "+b.Target+".")
		}
	}
	if len(p.notes) == 0 {
		return p, cli.WithHint(fmt.Errorf("%s has nothing to back up", name),
			"Run `jaco status backups` to see which data has no backups.")
	}
	return p, nil
}

// exec needs a deployment that holds only the selected service.
func (q *request) exec(d *status.Deployment) preparedRequest {
	p := commandRequest(q.subject(d), q.command, cmp.Or(d.Services[0].Revision, d.Target))
	p.notes = append(p.notes, "Image: "+d.Services[0].Image)
	return p
}

// commandRequest describes a one-off command. The caller must name the tag.
func commandRequest(subject string, c signing.Command, revision string) preparedRequest {
	return preparedRequest{
		title: "One-off command in " + subject + " at " + terminal.ShortID(revision),
		notes: []string{
			"A new container with the service's secrets and data runs this once, for at most " + c.Timeout.String() + ":",
			"  " + c.Line,
			"The data of a running service may be read-only; see docs/deploy/request-tags.md#write-to-a-volume.",
			"The status and the audit log show the command.",
		},
		question: "Run the command in " + subject + "?",
		tag:      reviewTag{message: c.Message()},
		revision: revision,
		timeout:  c.Timeout + requestTimeout,
	}
}
