package dryrun

import (
	"strings"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// Plan is the result of a dry run. Its JSON form is stable: fields may be added but are never
// renamed, and lists are never null.
type Plan struct {
	Cluster   string `json:"cluster"` // the cluster's name; "" if offline
	ClusterID string `json:"cluster_id,omitempty"`
	Branch    string `json:"branch,omitempty"` // the branch that the cluster follows
	// Proposers lists the forges whose squash merge would not approve the changes.
	Proposers []string `json:"proposers,omitempty"`
	// Environments lists the environments that the plan covers.
	Environments []string `json:"environments,omitempty"`
	// Clusters holds the environments of each cluster, if an offline plan covers several.
	Clusters [][]string `json:"-"`
	// Against is the commit that the tree is compared with. That is the commit that the cluster has
	// accepted, or a commit from the local repository if offline. If Against is zero, everything is
	// new.
	Against      signing.Hash `json:"against"`
	TrustVersion int          `json:"trust_version"`
	// Offline is set if no cluster was queried, so the plan has no information about replicas.
	Offline bool `json:"offline"`
	// RefusedWhole is always false, because a refused deployment does not affect the others. The manual
	// documents the JSON field.
	RefusedWhole bool      `json:"refused_whole"`
	Refused      []Refusal `json:"refused"`
	// Units lists the changes that need signatures, grouped by deployment, cluster.yaml and trust
	// policy.
	Units []Unit `json:"units"`
	// Deployments lists the deployments that change once everything is signed.
	Deployments []Deployment `json:"deployments"`
	Replicas    []Replica    `json:"replicas"`
	Volumes     []Volume     `json:"volumes"`
	// DataWaits lists the verdicts because of which deployments would not start.
	DataWaits []DataWait `json:"data_waits,omitempty"`
	// Held lists the deployments whose previous revision would keep running, also for the sake of another deployment.
	Held []string `json:"held,omitempty"`
	// WaitingRemovals lists the deployments that would keep running until a root signer confirms a mass deletion.
	WaitingRemovals []WaitingRemoval `json:"waiting_removals,omitempty"`
	// Secrets lists the encrypted files that are new or gain a reader.
	Secrets []SecretReaders `json:"secrets,omitempty"`
	// HiddenWrites lists the writes that services will no longer see.
	HiddenWrites []HiddenWrites `json:"hidden_writes"`
	// Settled is set if the simulation reached the end of the rollout.
	Settled  bool     `json:"settled"`
	Warnings []string `json:"warnings"`
	// WarningDetails lists the same warnings with their codes. Warn adds to both lists.
	WarningDetails []status.Warning `json:"warning_details,omitempty"`
}

// WaitingRemoval is the removal of a deployment that needs a confirmation.
type WaitingRemoval struct {
	Deployment string   `json:"deployment"`
	Eligible   []string `json:"eligible"` // the signers who can confirm it
}

// Refusal is one reason why a change would be refused.
type Refusal struct {
	Unit string `json:"unit"` // a deployment, "cluster", "trust", or "" for the whole commit
	// Environment is set if the unit has environments, or if the refusal applies to only some of the
	// plan's environments. The same holds for Unit, Deployment and Volume.
	Environment string `json:"environment,omitempty"`
	File        string `json:"file"`
	Line        int    `json:"line"` // 0 for the whole file
	Field       string `json:"field"`
	Reason      string `json:"reason"` // the refusal reason of a commit, "invalid", "no-signers" or "wrong-recipient"
	Message     string `json:"message"`
	// Patchable is set if "jaco status plan --patch" can write the fix.
	Patchable bool `json:"patchable,omitempty"`
}

// String formats the refusal as "FILE:LINE: FIELD: MESSAGE", and omits the parts that are empty.
func (r Refusal) String() string {
	if strings.HasPrefix(r.Message, r.File) {
		return r.Message // the error concerns no file, or the message already starts with the file name
	}
	return desired.Problem{File: r.File, Line: r.Line, Field: r.Field, Message: r.Message}.String()
}

// reasonInvalid is the reason for content that does not compile or that the trust policy forbids.
const reasonInvalid = "invalid"

// ChangeKind is the kind of change to a unit.
type ChangeKind string

// The kinds of changes.
const (
	Added   ChangeKind = "added"
	Changed ChangeKind = "changed"
	Removed ChangeKind = "removed"
)

// Unit describes a change that is approved as a whole, and the approvals that it needs. The change
// is to one deployment, to cluster.yaml or to the trust policy.
type Unit struct {
	Unit        string     `json:"unit"`
	Environment string     `json:"environment,omitempty"`
	Change      ChangeKind `json:"change"`
	Files       []string   `json:"files"`
	Needs       []Need     `json:"needs"` // all must be met
	// VerifiedIn lists the receipts that the change needs besides its approvals.
	VerifiedIn []VerifiedIn `json:"verified_in,omitempty"`
}

// VerifiedIn is a requirement for a receipt from another environment.
type VerifiedIn struct {
	Environment string `json:"environment"`
	For         string `json:"for"` // such as "30m0s"
}

// Need is a requirement for approvals from a number of distinct signers in Eligible.
type Need struct {
	Need     int      `json:"need"`
	Eligible []string `json:"eligible"`
	Have     []string `json:"have"` // signers who have already approved this exact content
	Files    []string `json:"files"`
}

// Deployment describes a changed deployment.
type Deployment struct {
	Name        string     `json:"name"`
	Environment string     `json:"environment,omitempty"`
	Change      ChangeKind `json:"change"`
	// Base is the commit that has the values marked as Withheld. It is zero if there is no such commit.
	Base signing.Hash `json:"base,omitzero"`
	// Services lists the changes to each service.
	Services []ServiceChange `json:"services"`
	// Unpinned lists the services with a new image reference that has no digest.
	Unpinned []string `json:"unpinned,omitempty"`
	// Ignored lists the fields that are accepted but have no effect.
	Ignored []Note `json:"ignored"`
}

// ServiceChange describes one change to a service.
type ServiceChange struct {
	Service string             `json:"service"`
	Kind    desired.ChangeKind `json:"kind"`
	Fields  []string           `json:"fields"`
	// Values has the old and new values of the fields, without anything that looks like a secret.
	Values []desired.FieldChange `json:"values,omitempty"`
	// StopFirst is set if replicas are replaced, and each stops before its replacement starts.
	StopFirst bool `json:"stop_first,omitempty"`
	// InBatches is set if some replicas keep serving while others are replaced.
	InBatches bool `json:"in_batches,omitempty"`
}

// Withheld replaces an old value that is free text, such as a variable. A node does not reveal such values,
// because a read token gives no access to the repository.
const Withheld = "(not shown)"

// RevealOldValues replaces the withheld values with those of the revision in d.Base.
func (d *Deployment) RevealOldValues(old *desired.Deployment) {
	for _, s := range d.Services {
		for i, v := range s.Values {
			if v.Old == Withheld {
				s.Values[i].Old = desired.Change{Service: s.Service, Fields: []string{v.Field}}.Values(old, nil)[0].Old
			}
		}
	}
}

// Note is a remark about a location in a file.
type Note struct {
	File    string      `json:"file"`
	Line    int         `json:"line"`
	Field   string      `json:"field"`
	Message string      `json:"message"`
	Code    status.Code `json:"code,omitempty"`
	// Warning is set if the note is also in Plan.Warnings.
	Warning bool `json:"warning,omitempty"`
}

// Action is the kind of change to a slot's replica.
type Action string

// The actions.
const (
	ActionCreate  Action = "create"
	ActionReplace Action = "replace"
	ActionMove    Action = "move"
	ActionRemove  Action = "remove"
)

// Replica describes a slot whose replica changes.
type Replica struct {
	Deployment string `json:"deployment"`
	Service    string `json:"service"`
	Slot       int    `json:"slot"`
	Action     Action `json:"action"`
	From       string `json:"from"` // the old node; "" for a new slot
	To         string `json:"to"`   // the new node; "" for a removed slot
}

// Volume describes a volume that the change affects.
type Volume struct {
	Deployment  string       `json:"deployment"`
	Environment string       `json:"environment,omitempty"`
	Name        string       `json:"name"`   // "" for an unnamed volume
	Engine      string       `json:"engine"` // the volume's name in the Docker Engine
	Action      VolumeAction `json:"action"`
	Data        []VolumeCopy `json:"data"`               // the existing copies
	To          string       `json:"to,omitempty"`       // the target node of a move
	Restored    bool         `json:"restored,omitempty"` // a new volume is created from a backup
	// HostPath is the host path that is copied into a new volume, or that the volume binds.
	HostPath string `json:"host_path,omitempty"`
	// Unchecked lists the nodes that may have existing data for the volume, but did not answer.
	Unchecked []string `json:"unchecked,omitempty"`
}

// VolumeAction is the kind of change to a volume.
type VolumeAction string

// The actions on volumes.
const (
	VolumeMake  VolumeAction = "make"
	VolumeUse   VolumeAction = "use"   // a new replica uses the existing volume
	VolumeKeep  VolumeAction = "keep"  // no longer declared; it stays on its nodes
	VolumePrune VolumeAction = "prune" // no longer declared, x-jaco-prune: true
	VolumeMove  VolumeAction = "move"  // copied to the node that x-jaco-node names
	VolumeLeave VolumeAction = "leave" // its node is removed, so the services that use it wait
)

// WouldRefuse reports whether anything would be refused.
func (p *Plan) WouldRefuse() bool { return len(p.Refused) > 0 }

// Count returns the number of replicas of a service that have the given action.
func (p *Plan) Count(deployment, service string, action Action) int {
	n := 0
	for _, r := range p.Replicas {
		if r.Deployment == deployment && r.Service == service && r.Action == action {
			n++
		}
	}
	return n
}
