package status

import (
	"time"
)

// BackupRequestState is the progress of an unscheduled backup.
type BackupRequestState string

// The states of an unscheduled backup.
const (
	BackupRequestWaiting BackupRequestState = "waiting" // queued or running
	BackupRequestDone    BackupRequestState = "done"
	BackupRequestFailed  BackupRequestState = "failed" // Reason has the cause; the backup may still be retried
)

// BackupRequest is an unscheduled backup of one volume. Either Tag or Revision is set.
type BackupRequest struct {
	Deployment string `json:"deployment"`
	Volume     string `json:"volume"`
	Tag        string `json:"tag"`
	Signer     string `json:"signer"`   // signer of the tag
	Revision   string `json:"revision"` // the revision for which before_update requested the backup
	Node       string `json:"node"`

	State BackupRequestState `json:"state"`
	// SavedAt and KeepUntil are null unless the backup is done.
	SavedAt   *time.Time `json:"saved_at"`
	KeepUntil *time.Time `json:"keep_until"`
	Reason    string     `json:"reason"` // why it failed
	Code      Code       `json:"code,omitempty"`
}
