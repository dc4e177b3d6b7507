// Package retry defines the errors with which a step of a replica's start tells the agent's loop
// whether and when to try again. The loop retries any other error with its usual backoff.
package retry

import (
	"time"
)

// FinalError is an error that a retry cannot fix. It fails the replica.
type FinalError struct{ Err error }

func (e *FinalError) Error() string { return e.Err.Error() }
func (e *FinalError) Unwrap() error { return e.Err }

// AfterError is a temporary error that specifies the earliest time for a retry.
type AfterError struct {
	At     time.Time
	Writer string // ID of this cluster's container that must end first, or ""
	Err    error
}

func (e *AfterError) Error() string { return e.Err.Error() }
func (e *AfterError) Unwrap() error { return e.Err }

// BlockedError marks an error as a reason to wait, such as a network that is not ready or a volume
// that is in use. It does not count as a failed attempt.
type BlockedError struct{ Err error }

func (e *BlockedError) Error() string { return e.Err.Error() }
func (e *BlockedError) Unwrap() error { return e.Err }

// Blocked returns an error that makes a start wait for the given time, without counting as a failure.
func Blocked(delay time.Duration, reason error) *AfterError {
	return &AfterError{At: time.Now().Add(delay), Err: &BlockedError{reason}}
}
