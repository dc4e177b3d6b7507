package archive

import (
	"errors"
	"fmt"
	"time"
)

// Command is the subcommand of jacod that calls Serve.
const Command = "archive"

// answerFile is the file descriptor for a worker's answer. Standard output carries restored data.
const answerFile = 3

// task is the operation that a worker performs.
type task string

const (
	saveFiles       task = "save-files"
	saveStream      task = "save-stream"
	list            task = "list"
	restoreFiles    task = "restore-files"
	restoreStream   task = "restore-stream"
	exportFiles     task = "export-files"
	listFiles       task = "list-files"
	extractFiles    task = "extract-files"
	probe           task = "probe"
	listFolders     task = "list-folders"
	listFolderNames task = "list-folder-names"
	writeTopFile    task = "write-top-file"
	readTopFiles    task = "read-top-files"
	compare         task = "compare"
	remove          task = "remove"
	setVerification task = "set-verification"
)

// request is the first line of a worker's standard input. For saveStream, the data follows in HTTP
// chunked encoding, whose final chunk distinguishes a complete stream from a truncated stream. The
// client keeps the input open until the worker has answered, so EOF means that the client is gone.
type request struct {
	Task           task
	Place          Place
	Source         Source
	ID             string   // a snapshot; for top files, a name or a prefix
	Content        []byte   // for writeTopFile
	Directory      string   // the directory to save, restore into or compare; to list folders, a folder of the target
	Paths          []string // for listFiles and extractFiles, as encodePaths returns them
	FileName       string   // see Input
	WritersStopped bool     // see Input
	Urgent         bool     // see Input
	Draft          bool     // upload a Draft
	Capture        *capture // set by Draft.Save
	Repair         bool
	At             time.Time
	Labels         Labels
	IDs            []string // snapshots to remove
	Verification   string
	State          string // directory for kopia's configuration and cache
	Cache          int64  // bytes
	Checkpoint     time.Duration
	Stall          time.Duration
	// Began is the time of the call to the Client. The snapshot contains every write from before
	// that time.
	Began time.Time
}

// answer is the result that a worker writes to answerFile.
type answer struct {
	Kind      string // a key of sentinels(), or "" for other errors
	Error     string // "" on success
	Snapshots []Snapshot
	Draft     draftState        // set by saveFiles for a draft
	Target    TargetInfo        // set by probe
	Folders   []Folder          // set by listFolders
	Names     []string          // set by listFolderNames
	Files     []File            // set by listFiles, with encoded paths
	TopFiles  map[string][]byte // set by readTopFiles
}

// failure is an error that a worker reported.
type failure struct {
	kind error // one of the sentinels, or nil
	text string
}

func (f *failure) Error() string { return f.text }
func (f *failure) Unwrap() error { return f.kind }

// report stores err in the answer.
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

// err returns the error that report stored, or nil.
func (a *answer) err() error {
	if a.Error == "" {
		return nil
	}
	return &failure{kind: sentinels()[a.Kind], text: a.Error}
}

// wrapAs wraps err in the given sentinel error. It returns err unchanged if err is nil or already
// wraps any of this package's sentinels.
func wrapAs(sentinel, err error) error {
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
