package engine

import (
	"context"
)

// Images manages an engine's images and reports its disk usage.
type Images interface {
	// Images lists all images of the engine.
	Images(ctx context.Context) ([]StoredImage, error)
	// RemoveImage removes a tag, and the image along with its last tag. An untagged image is
	// removed by ID. A missing image is not an error. It returns ErrConflict if a container uses
	// the image.
	RemoveImage(ctx context.Context, nameOrID string) error
	// Disk returns the usage of the fullest disk that the engine writes to. It returns ErrNotFound
	// if the engine's storage is not on this machine.
	Disk(ctx context.Context) (Disk, error)
	// DiskUsage is a cheap form of Disk, which only reads the counters of the file systems that Disk has found. It
	// neither calls the engine nor tests a write.
	DiskUsage() (Disk, error)
}

// TokenUsername is the Account.Username with which Docker marks the password as an identity token.
const TokenUsername = "<token>"

// Digests looks up images in their registries.
type Digests interface {
	// RemoteDigest returns the image that a tag points to, as "repository@sha256:…", without pulling
	// it. If the account is nil, the lookup is anonymous.
	RemoteDigest(ctx context.Context, reference string, account *Account) (string, error)
}

// StoredImage is an image in the engine's local store.
type StoredImage struct {
	ID   string
	Tags []string // such as "web:1"
	Used bool     // some container, running or not, uses the image
}

// Disk describes the usage of a file system.
type Disk struct {
	Path string  // a directory on the file system
	Used float64 // the used fraction, from 0 to 1
	// Fault is why a small write to the disk fails, such as DiskFull or "is read-only". It is "" if the disk works.
	Fault string
	// NoInodes is set with DiskFull if the disk has too many files. It may then have free space.
	NoInodes bool
}

// DiskFull is the Disk.Fault of a disk that has run out of space, inodes or quota.
const DiskFull = "is full"
