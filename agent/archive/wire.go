package archive

import (
	"errors"
	"fmt"
	"time"
)

// Command is the subcommand of jacod that calls Serve.
const Command = "archive"

// answerFile is the descriptor on which a worker answers; standard output is for data.
const answerFile = 3

// task is what a worker is to do.
type task string

const (
	saveFiles       task = "save-files"
	saveStream      task = "save-stream"
	list            task = "list"
	restoreFiles    task = "restore-files"
	restoreStream   task = "restore-stream"
	exportFiles     task = "export-files"
	probe           task = "probe"
	compare         task = "compare"
	remove          task = "remove"
	setVerification task = "set-verification"
)

// request is the first line of a worker's standard input. After it comes, for saveStream,
// the data in chunks as in HTTP, whose last one tells an end from a failure. The input stays
// open until the worker has answered: its end means that nobody waits for the answer.
type request struct {
	Task         task
	Place        Place
	Source       Source
	ID           string
	Directory    string // of files
	Draft        bool   // they are saved as one
	Repair       bool
	At           time.Time
	Labels       Labels
	IDs          []string // snapshots to remove
	Verification string
	State        string // directory for kopia's configuration and cache
	Cache        int64  // bytes
	Checkpoint   time.Duration
	Stall        time.Duration
	// Began is when the client was asked: what was written before is in the snapshot.
	Began time.Time
}

// answer is all that a worker writes to answerFile.
type answer struct {
	Kind      string // in sentinels(), "" for other errors
	Error     string // "" when all went well
	Snapshots []Snapshot
	Target    TargetInfo // set by probe
}

// failure is an error as it came from a worker.
type failure struct {
	kind error // one of the sentinels, or nil
	text string
}

func (f *failure) Error() string { return f.text }
func (f *failure) Unwrap() error { return f.kind }

// report puts an error into an answer.
func (a *answer) report(err error) {
	if err == nil {
		return
	}
	a.Error = err.Error()
	for name, sentinel := range sentinels() {
		if errors.Is(err, sentinel) {
			a.Kind = name
		}
	}
}

// err is the error of an answer.
func (a *answer) err() error {
	if a.Error == "" {
		return nil
	}
	return &failure{kind: sentinels()[a.Kind], text: a.Error}
}

// as marks an error as one of the sentinels, unless it is marked already.
func as(sentinel, err error) error {
	if err == nil {
		return nil
	}
	for _, other := range sentinels() {
		if errors.Is(err, other) {
			return err
		}
	}
	return fmt.Errorf("%w: %w", sentinel, err)
}
