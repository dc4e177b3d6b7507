package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/traffic"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

// Deployment describes one deployment. Revision is the last revision that converged, and
// Target is the newest accepted revision.
type Deployment struct {
	Name string `json:"name"`
	// Folder and Environment are set on a cluster with environments. Folder is the name of the
	// deployment's folder in deployments/.
	Folder      string `json:"folder,omitempty"`
	Environment string `json:"environment,omitempty"`
	// Preview is set for an environment with `preview: true`.
	Preview *Preview `json:"preview,omitempty"`

	Revision string   `json:"revision"`
	Target   string   `json:"target"`
	Signers  []string `json:"signers"` // of Target
	// RevisionSigners is set if Revision is not Target, and the node still has that revision.
	RevisionSigners []string `json:"revision_signers,omitempty"`
	// Subject and RevisionAt describe Revision, or Target if no revision has converged. Subject is the first line of
	// the commit message. RevisionAt is the date of the commit, or of its approval if that came later.
	Subject    string    `json:"subject,omitempty"`
	RevisionAt time.Time `json:"revision_at,omitzero"`

	Sync     SyncAxis   `json:"sync"`
	Health   HealthAxis `json:"health"`
	Reason   string     `json:"reason"`
	Code     Code       `json:"code,omitempty"`
	Outcome  Outcome    `json:"outcome,omitzero"`
	Services []Service  `json:"services"`
	// Ignored lists the fields in the deployment's files that are parsed but have no effect, and the
	// warnings about those files.
	Ignored []IgnoredField `json:"ignored"`
	// IgnoredTags lists the approval tags that do not count for the waiting change.
	IgnoredTags []IgnoredTag `json:"ignored_tags,omitempty"`
	// UnfitImages lists the images that an environment last rolled back, or that it runs while it is Suspect.
	UnfitImages []string `json:"unfit_images,omitempty"`
	// RollbackSignedAt is the date of the rollback tag, and SettingsSignedAt is that of the last signature for the
	// settings of Target. Both are set only with Withdrawn.
	RollbackSignedAt time.Time `json:"rollback_signed_at,omitzero"`
	SettingsSignedAt time.Time `json:"settings_signed_at,omitzero"`
	// RolledBackOnRequest is set while Revision runs instead of Target because of a rollback tag.
	RolledBackOnRequest bool `json:"rolled_back_on_request,omitempty"`
	// Withdrawn is the revision that the tag has rolled back. Target can be newer. It is "" during an
	// upgrade from a version in which every commit ends a rollback.
	Withdrawn string `json:"withdrawn,omitempty"`
	// RollbackHold is set if only a person's signature ends that rollback. AwaitsPerson is also set if Target
	// lacks nothing else, so that a person's retry tag deploys it.
	RollbackHold bool `json:"rollback_hold,omitempty"`
	AwaitsPerson bool `json:"awaits_person,omitempty"`
	// KeptServices lists the services that a rollback has left on a newer revision, to protect their data.
	KeptServices []string `json:"kept_services,omitempty"`
	// KeptDigests is desired.Deployment.KeptDigests of Target. A client needs it to compute the spec hashes of the
	// replicas.
	KeptDigests string `json:"kept_digests,omitempty"`
	// DataWaits lists the reasons why services cannot start on their data, with the remedies.
	DataWaits []verified.Verdict `json:"data_waits,omitempty"`
	// Warnings lists the warnings that concern the deployment's data, images or ingress nodes.
	Warnings []Warning `json:"warnings,omitempty"`
	// FailedReplica is the replica whose failure rolled back or paused the newest revision, if it has a log.
	FailedReplica *FailedReplica `json:"failed_replica,omitempty"`
	// Rollback is set if an earlier revision has run.
	Rollback *Rollback `json:"rollback,omitempty"`
	// Interventions lists the maintenance and the replica counts that tags have put in force.
	Interventions []Intervention `json:"interventions,omitempty"`
	// Actions lists the tags for actions that are pending or from the last day, newest first.
	Actions []Action `json:"actions,omitempty"`
	// Requests is set if the leader has counted requests in the last two minutes.
	Requests *Requests `json:"requests,omitempty"`
	// FailingRequests is set if the deployment is Degraded only because its requests fail. That includes the requests to
	// a route without a certificate. Unserved is also set if no request to a service or route succeeds.
	FailingRequests bool `json:"failing_requests,omitempty"`
	Unserved        bool `json:"unserved,omitempty"`
	// FallbackFault describes why clients get errors from the revision that runs in place of a failed or held revision.
	FallbackFault string `json:"fallback_fault,omitempty"`
	// Faults lists everything that is wrong with the running deployment and its newest revision, with outages first.
	Faults []Fault `json:"faults,omitempty"`
	// Unsettled lists the faults that are not present, but whose end is not certain either. For example, the
	// replacement of a failed replica is still starting. Only the leader's notifier reads it.
	Unsettled []FaultID `json:"-"`
	// Problems has the content of Reason in parts, if a user may have to act.
	Problems []Problem `json:"problems,omitempty"`
}

// FolderName returns the deployment's name without its environment.
func (d *Deployment) FolderName() string { return cmp.Or(d.Folder, d.Name) }

// DisplayName returns the deployment's name as users write it, such as shop@prod.
func (d *Deployment) DisplayName() string {
	return signing.QualifiedName(d.FolderName(), d.Environment)
}

// IsHealthy reports whether the deployment serves its clients, or is not meant to run.
func (d *Deployment) IsHealthy() bool {
	return d.Health == HealthHealthy || d.Health == HealthSuspended
}

// IsFailing reports whether the deployment has a problem that is not expected to end without help.
func (d *Deployment) IsFailing() bool {
	hasRun := d.Target != "" && d.Revision == d.Target
	lacksService := d.Health == HealthMissing || d.Outage() != nil
	hasLostService := lacksService && hasRun
	return d.Outcome.IsStuck() || d.Health == HealthDegraded || hasLostService
}

// IsRolledOut reports whether the deployment's replicas and every live ingress node are in their desired state. Failing
// requests do not count, because any client can cause them (guarantee G3), and a certificate may wait for DNS on purpose.
func (d *Deployment) IsRolledOut() bool {
	return (d.IsHealthy() || d.FailingRequests) && len(d.Outcome.LaggingNodes) == 0
}

// EarnsReceipt reports whether the deployment is healthy enough for a receipt. Failing requests count only if none
// succeeds, so one good request overrules the clients that cause errors.
func (d *Deployment) EarnsReceipt() bool {
	return d.Health == HealthHealthy || d.FailingRequests && !d.Unserved
}

// PausedService returns the first service whose rollout is paused, or nil.
func (d *Deployment) PausedService() *Service {
	if i := slices.IndexFunc(d.Services, func(s Service) bool { return s.Rollout == cluster.RolloutPaused }); i >= 0 {
		return &d.Services[i]
	}
	return nil
}

// GroupEnvironments returns the environments of each folder, with production first and previews last. The deployments must be
// sorted by name, as in Status.
func GroupEnvironments(deployments []Deployment) [][]*Deployment {
	var permanent, previews []*Deployment
	for i := range deployments {
		if d := &deployments[i]; d.Preview == nil {
			permanent = append(permanent, d)
		} else {
			previews = append(previews, d)
		}
	}
	return groupBy(append(permanent, previews...), (*Deployment).FolderName)
}

// SyncAxis is the state of a deployment relative to the repository.
type SyncAxis string

// The sync states of a deployment.
const (
	AxisSynced           SyncAxis = "Synced"
	AxisOutOfSync        SyncAxis = "OutOfSync"
	AxisAwaitingApproval SyncAxis = "AwaitingApproval"
	AxisInvalid          SyncAxis = "Invalid"
	AxisHeld             SyncAxis = "Held" // rolled back after a failed rollout, until a commit changes it
	// AxisPolicyOutdated means that the running revision was approved under an earlier trust
	// policy, and the current policy would not approve it. It keeps running.
	AxisPolicyOutdated SyncAxis = "PolicyOutdated"
	// AxisSuspect means that the running revision was approved with a compromised key. It keeps
	// running.
	AxisSuspect SyncAxis = "Suspect"
)

// HealthAxis is the state of a deployment's replicas relative to its specs.
type HealthAxis string

// The health states of a deployment.
const (
	HealthHealthy     HealthAxis = "Healthy"
	HealthProgressing HealthAxis = "Progressing"
	HealthDegraded    HealthAxis = "Degraded"
	HealthMissing     HealthAxis = "Missing"
	HealthSuspended   HealthAxis = "Suspended"
)

// Preview describes a preview environment.
type Preview struct {
	PullRequest string `json:"pull_request"` // "" if the environment is free
	URL         string `json:"url"`          // "" without an HTTP route
}

// String returns "free", or the pull request and its address.
func (p *Preview) String() string {
	if p.PullRequest == "" {
		return "free"
	}
	return strings.TrimSuffix("pull request "+p.PullRequest+" at "+p.URL, " at ")
}

// IsFreePreview reports whether the deployment is a valid preview environment without a pull request or containers. A change may
// wait for it, which Sync.Pending reports.
func (d *Deployment) IsFreePreview() bool {
	isUnused := d.Preview != nil && d.Preview.PullRequest == "" && len(d.Services) == 0
	return isUnused && d.Sync != AxisInvalid
}

// IgnoredField describes a field that has no effect, or an unexpected effect.
type IgnoredField struct {
	File    string `json:"file"` // path in the repository
	Line    int    `json:"line"` // 0 if the message is about the whole file
	Field   string `json:"field"`
	Message string `json:"message"` // why the field is ignored, and what to use instead
	Code    Code   `json:"code,omitempty"`
	// Warning is set if the cause can lose data, change or expose a secret, or run something else.
	Warning bool `json:"warning,omitempty"`
	// Patchable is set if "jaco status NAME --patch" offers the edits that end the warning.
	Patchable bool `json:"patchable,omitempty"`
}

// FailedReplica identifies the log of a replica that has failed.
type FailedReplica struct {
	Service string `json:"service"`
	ID      string `json:"id"`
}

// Action describes an accepted request tag, except a run or backup tag.
type Action struct {
	Tag     string         `json:"tag"`
	Action  signing.Action `json:"action"`
	Service string         `json:"service"` // "" for an action on the whole deployment
	Signers []string       `json:"signers"`
	State   TagState       `json:"state"`
	Reason  string         `json:"reason"`
	Code    Code           `json:"code,omitempty"`
	// The remaining fields are set only for a one-off command. A rollback has Need and Approve too.
	Command string `json:"command,omitempty"`
	Need    int    `json:"need,omitempty"`    // the required number of signers
	Approve string `json:"approve,omitempty"` // the shell command that adds an approval, if one is missing
	// Eligible is set with Approve. It lists the signers who may approve the command.
	Eligible []string `json:"eligible,omitempty"`
	// Review is set with Approve. It is the command that shows the request, and adds the approval after a confirmation.
	Review    string   `json:"review,omitempty"`
	Approvals []string `json:"approvals,omitempty"` // the names of the tags that approve the command
	Revision  string   `json:"revision,omitempty"`  // the revision in which the command runs
	Timeout   int64    `json:"timeout,omitempty"`   // the command's time limit, in seconds
	Logs      string   `json:"logs,omitempty"`      // the shell command that prints the logs
	Run       *Run     `json:"run,omitempty"`       // absent until the command is assigned to a node
}

// Requests summarizes the requests that the ingress has received for a deployment's services in the last two minutes.
type Requests struct {
	Total  int64 `json:"total"`
	Errors int64 `json:"errors"` // 5xx responses, failed connections and timeouts
	// Unanswered is the number of requests that got no response in time; see traffic.UnansweredTimeout.
	Unanswered int64 `json:"unanswered,omitempty"`
	Other      int64 `json:"other,omitempty"` // 3xx and 4xx responses
}

// String formats the totals for display.
func (r *Requests) String() string {
	text := fmt.Sprintf("%d in the last 2 minutes, ", r.Total)
	if r.Unanswered > 0 {
		text += fmt.Sprintf("%d without a response, ", r.Unanswered)
	}
	if r.Other > 0 {
		text += fmt.Sprintf("%d with status 3xx or 4xx, ", r.Other)
	}
	if r.Errors == 0 {
		return text + "no server errors"
	}
	percent := traffic.Counts{Requests: r.Total, Errors: r.Errors}.Percent()
	return fmt.Sprintf("%s%d %s (%s)", text, r.Errors, cluster.OneOrMany(int(r.Errors), "error", "errors"), percent)
}

// ShownSigners returns the signers of Revision, or those of Target if no revision has converged.
func (d *Deployment) ShownSigners() []string {
	if d.Revision == "" || d.Revision == d.Target {
		return d.Signers
	}
	return d.RevisionSigners
}
