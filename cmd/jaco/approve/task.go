package approve

import (
	"context"
	"time"

	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/gitsync/images"
	"github.com/jaco-sh/jaco/signing"
)

// task is what one run of "jaco audit review" shows, and signs with --sign. To add a kind of task, implement this
// interface, and add a mode to reviewFlags.modes.
type task interface {
	review(context.Context, *reviewSession) error
}

// reviewFlags holds the flags and the argument of "jaco audit review".
type reviewFlags struct {
	name, service string // the argument NAME/SERVICE
	output        string
	repo          string
	message       string
	sign, yes     bool

	head, base                      string
	rollback                        bool
	rollbackOptions                 signing.RollbackOptions
	to                              string
	restart, retry, backup, hasExec bool
	exec                            string
	maintenance, resume, hasScale   bool
	replicas                        int
	timeout                         time.Duration
	withdraw                        bool
	promoteFrom, revision           string
}

// mode is a flag or an argument that selects a task.
type mode struct {
	isSet        bool
	takesService bool
	conflict     string // the error if an earlier mode is also set
	parse        func() (task, error)
}

const (
	requestConflict  = "only one action, such as --restart, --rollback or --head, can be used"
	rollbackConflict = "--rollback requires a deployment, and cannot be combined with --head"
	withdrawConflict = "--withdraw cannot be combined with another action or --output"
	editsConflict    = `"." cannot be combined with another action, --head or --output`
	releaseConflict  = "--promote-from cannot be combined with another action, --head or --output"
)

func (f *reviewFlags) modes() []mode {
	return []mode{
		{isSet: f.head != "" && !f.withdraw, parse: f.parsePullRequest},
		{isSet: f.rollback, conflict: rollbackConflict, parse: f.parseRollback,
			takesService: f.rollbackOptions.Downgrade},
		{isSet: f.restart, conflict: requestConflict, parse: f.requestParser(signing.ActionRestart), takesService: true},
		{isSet: f.retry, conflict: requestConflict, parse: f.requestParser(signing.ActionRetry)},
		{isSet: f.backup, conflict: requestConflict, parse: f.requestParser(signing.ActionBackup)},
		{isSet: f.hasExec, conflict: requestConflict, parse: f.requestParser(signing.ActionExec), takesService: true},
		{isSet: f.maintenance, conflict: requestConflict, parse: f.parseIntervention},
		{isSet: f.hasScale, conflict: requestConflict, parse: f.parseIntervention, takesService: true},
		{isSet: f.resume, conflict: requestConflict, parse: f.parseIntervention, takesService: true},
		{isSet: f.withdraw, conflict: withdrawConflict, parse: f.parseWithdrawal},
		{isSet: f.promoteFrom != "", conflict: releaseConflict, parse: f.parseRelease},
		{isSet: f.name == editsArgument, conflict: editsConflict, parse: f.parseEdits},
	}
}

// selectTask returns the task that the flags select. Without a mode, it reviews what waits for approval.
func (f *reviewFlags) selectTask() (task, error) {
	selected := mode{parse: func() (task, error) { return waitingTask{}, nil }}
	for _, m := range f.modes() {
		if m.isSet && selected.isSet {
			return nil, cli.Usagef("%s", m.conflict)
		}
		if m.isSet {
			selected = m
		}
	}
	if f.service != "" && !selected.takesService {
		return nil, cli.Usagef("only --restart, --exec, --scale, --resume and --downgrade take a service")
	}
	t, err := selected.parse()
	if err != nil {
		return nil, err
	}
	return t, f.checkOptions()
}

// checkOptions returns an error if a flag is set without the flag that it modifies.
func (f *reviewFlags) checkOptions() error {
	switch {
	case f.timeout != 0 && !f.hasExec:
		return cli.Usagef("--timeout requires --exec")
	case f.to != "" && !f.rollback:
		return cli.Usagef("--to requires --rollback")
	case f.rollbackOptions.Hold && !f.rollback:
		return cli.Usagef("--hold requires --rollback")
	case f.rollbackOptions.Downgrade && !f.rollback:
		return cli.Usagef("--downgrade requires --rollback")
	case f.base != "" && f.head == "":
		return cli.Usagef("--base requires --head")
	case f.revision != "" && f.promoteFrom == "":
		return cli.Usagef("--revision requires --promote-from")
	case f.message != "" && f.name != editsArgument:
		return cli.Usagef(`--message requires the argument "."`)
	case f.yes && !f.sign:
		return cli.Usagef("--yes requires --sign")
	case f.sign && isEncoded(f.output):
		return cli.Usagef("--sign cannot be combined with --output %s", f.output)
	}
	return nil
}

// isEncoded reports whether a value of --output is a format for programs.
func isEncoded(output string) bool { return output == "json" || output == "yaml" }

func (f *reviewFlags) parsePullRequest() (task, error) {
	return pullRequestTask{head: f.head, base: f.base, withdraw: f.withdraw}, nil
}

func (f *reviewFlags) parseRollback() (task, error) {
	if f.name == "" {
		return nil, cli.Usagef("%s", rollbackConflict)
	}
	options := f.rollbackOptions
	if f.service != "" {
		options.Services = []string{f.service}
	}
	return rollbackTask{to: f.to, options: options}, nil
}

func (f *reviewFlags) requestParser(action signing.Action) func() (task, error) {
	return func() (_ task, err error) {
		needsService := action == signing.ActionRestart || action == signing.ActionExec
		switch {
		case needsService && f.service == "":
			return nil, cli.Usagef("--%s requires DEPLOYMENT/SERVICE", action)
		case f.name == "":
			return nil, cli.Usagef("--%s requires a deployment", action)
		case isEncoded(f.output):
			return nil, cli.Usagef("--%s cannot be combined with --output %s", action, f.output)
		}
		q := &request{action: action, service: f.service}
		if action == signing.ActionExec {
			if q.command, err = signing.NewCommand(f.exec, f.timeout.Round(time.Second)); err != nil {
				return nil, cli.Usagef("invalid --exec: %v", err)
			}
		}
		return q, nil
	}
}

func (f *reviewFlags) parseIntervention() (task, error) {
	switch {
	case f.name == "":
		return nil, cli.Usagef("--maintenance, --scale and --resume require a deployment")
	case f.hasScale && f.service == "":
		return nil, cli.Usagef("--scale requires DEPLOYMENT/SERVICE")
	case f.replicas < 0:
		return nil, cli.Usagef("--scale requires 0 or more replicas")
	case isEncoded(f.output):
		return nil, cli.Usagef("--maintenance, --scale and --resume cannot be combined with --output %s", f.output)
	}
	o := signing.Intervention{Action: signing.ActionMaintenance, Ends: f.resume}
	if f.service != "" {
		o = signing.Intervention{Action: signing.ActionScale, Service: f.service, Replicas: f.replicas, Ends: f.resume}
	}
	return interventionTask{o}, nil
}

func (f *reviewFlags) parseWithdrawal() (task, error) {
	switch {
	case isEncoded(f.output):
		return nil, cli.Usagef("%s", withdrawConflict)
	case f.head != "":
		return f.parsePullRequest()
	case f.name == "":
		return nil, cli.Usagef("--withdraw requires a deployment or --head")
	}
	return withdrawalTask{}, nil
}

func (f *reviewFlags) parseRelease() (task, error) {
	if isEncoded(f.output) {
		return nil, cli.Usagef("%s", releaseConflict)
	}
	folder, to := signing.SplitQualifiedName(f.name)
	p, err := images.ParsePromotion(folder + "/" + f.promoteFrom + ":" + to)
	if err != nil {
		return nil, cli.Usagef("--promote-from requires a deployment in another environment, as in: " +
			"jaco audit review shop@prod --promote-from staging")
	}
	return releaseTask{promotion: p, revision: f.revision}, nil
}

func (f *reviewFlags) parseEdits() (task, error) {
	if isEncoded(f.output) {
		return nil, cli.Usagef("%s", editsConflict)
	}
	return editsTask{message: f.message}, nil
}
