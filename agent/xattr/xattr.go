// Package xattr reads and writes the extended attributes that belong to a file's data: ACLs, capabilities, and the
// attributes of applications. It ignores attributes that are specific to a node, such as SELinux labels.
//
// The functions follow symbolic links. For a file that a container can replace, pass the Path of an open descriptor.
package xattr

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Attributes holds the values of a file's attributes by name.
type Attributes map[string][]byte

// ErrNotAllowed is returned by Write for an attribute that Read would omit.
var ErrNotAllowed = errors.New("the extended attribute is not allowed")

// Path returns a path that refers to an open file, even if it was opened with O_PATH.
func Path(descriptor int) string { return "/proc/self/fd/" + strconv.Itoa(descriptor) }

// Read returns the attributes of a file, or nil if it has none.
func Read(file string) (Attributes, error) {
	names, err := readSized(func(b []byte) (int, error) { return unix.Listxattr(file, b) })
	if errors.Is(err, unix.ENOTSUP) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var found Attributes
	for name := range strings.SplitSeq(string(names), "\x00") {
		if !belongsToData(name) {
			continue
		}
		value, err := readSized(func(b []byte) (int, error) { return unix.Getxattr(file, name, b) })
		if errors.Is(err, unix.ENODATA) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if found == nil {
			found = Attributes{}
		}
		found[name] = value
	}
	return found, nil
}

// Write replaces the attributes of a file. Set the file's owner first, because chown clears capabilities.
func Write(file string, wanted Attributes) error {
	current, err := Read(file)
	if err != nil {
		return err
	}
	for name := range current {
		if _, isKept := wanted[name]; isKept {
			continue
		}
		if err := unix.Removexattr(file, name); err != nil {
			return fmt.Errorf("remove attribute %q: %w", name, err)
		}
	}
	for name, value := range wanted {
		if !belongsToData(name) {
			return fmt.Errorf("%w: %q", ErrNotAllowed, name)
		}
		if old, exists := current[name]; exists && bytes.Equal(old, value) {
			continue
		}
		if err := unix.Setxattr(file, name, value, 0); err != nil {
			return fmt.Errorf("set attribute %q: %w", name, err)
		}
	}
	return nil
}

func belongsToData(name string) bool {
	namespace, _, _ := strings.Cut(name, ".")
	isOfApplication := namespace == "user" || namespace == "trusted"
	return isOfApplication || strings.HasPrefix(name, "system.posix_acl_") || name == "security.capability"
}

// readSized reads a value of unknown size. It calls the callback once to get the size, and again to fetch the value.
// It retries if the value grows between the calls.
func readSized(read func([]byte) (int, error)) ([]byte, error) {
	for {
		n, err := read(nil)
		if err != nil || n == 0 {
			return nil, err
		}
		buffer := make([]byte, n)
		if n, err = read(buffer); !errors.Is(err, unix.ERANGE) {
			return buffer[:max(n, 0)], err
		}
	}
}
