package cluster

import (
	"errors"
	"fmt"
)

// The errors of applying a command and of reading the state. A refused command changes nothing but
// the audit log. In old logs, the audit chain hashes the text of the refusal, so the
// texts in testdata/apply_errors.txt must not change. Later formats hash a refusalCode.
var (
	// ErrUnknownCommand is returned when an entry contains a command, field or value that this
	// version does not know. The caller must stop applying entries, or its state would diverge from
	// the state of newer nodes.
	ErrUnknownCommand = errors.New("unknown command")
	// ErrStorage is returned when the object store or audit store fails to write an entry's data.
	// The entry was not applied. The caller must stop applying entries, but may retry the same
	// entry.
	ErrStorage = errors.New("storage")
	// ErrInvalid is returned when a command is malformed or breaks a rule, so that retrying it
	// would not help.
	ErrInvalid = errors.New("invalid")
	// ErrConflict is returned when the state has changed since a command was prepared. A command
	// prepared from the current state may succeed.
	ErrConflict = errors.New("conflict")
	// ErrFormat is returned for a valid command that some member cannot read yet. The caller should
	// not propose the command until the cluster's log format has been raised.
	ErrFormat = errors.New("some nodes have not been upgraded yet")
	// ErrToken is returned when a join token is unknown, used, revoked or expired.
	ErrToken = errors.New("token refused")
	// ErrExists is returned when the record that a command creates already exists.
	ErrExists = errors.New("exists already")
	// ErrNotFound is returned when a query finds no such record.
	ErrNotFound = errors.New("not found")
	// ErrAmbiguous is returned when a prefix matches more than one object.
	ErrAmbiguous = errors.New("ambiguous")
	// ErrOtherChain is returned when a state's audit chain does not contain an expected entry,
	// which means that it records a different history.
	ErrOtherChain = errors.New("the audit history differs")
	// ErrCorrupt is returned when a snapshot, segment, stored object or database file is damaged.
	ErrCorrupt = errors.New("corrupt")
)

// Stops reports whether an error from Apply requires the caller to stop applying entries.
func Stops(err error) bool {
	return errors.Is(err, ErrUnknownCommand) || errors.Is(err, ErrStorage)
}

// IsSegmentError reports whether a read failed because this node's copy of the history is
// incomplete or damaged.
func IsSegmentError(err error) bool {
	return errors.Is(err, ErrSegmentMissing) || errors.Is(err, ErrCorrupt)
}

// maxName limits the length of the names of nodes, deployments, services and sealed items.
const maxName = 128

// checkName validates a name that becomes part of keys, labels and file names. It checks only what
// the state relies on. The fleet repository has stricter rules.
func checkName(what, name string) error {
	if name == "" || len(name) > maxName {
		return fmt.Errorf("%w: %s name of %d characters", ErrInvalid, what, len(name))
	}
	for i := range len(name) {
		c := name[i]
		switch {
		case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z', c >= '0' && c <= '9', c == '_':
		case i > 0 && (c == '-' || c == '.'):
		default:
			return fmt.Errorf("%w: %s name %q", ErrInvalid, what, name)
		}
	}
	return nil
}

func checkKey(k ServiceKey) error {
	if err := checkName("deployment", k.Deployment); err != nil {
		return err
	}
	return checkName("service", k.Service)
}
