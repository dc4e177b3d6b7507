package engine

import "context"

// MountPreparer is implemented by an Engine that can access the files behind a container's mounts.
type MountPreparer interface {
	// PrepareMounts makes repository files and data folders behave like the directories of a
	// checkout under Docker Compose: the container's user can write to them, and other mounts can
	// be nested in them. It never changes the owner of existing data. The container's volumes and
	// files must exist. PrepareMounts may change the spec's mount options, and is safe to repeat.
	// The keys of folders are the volume names in the spec's mounts.
	PrepareMounts(ctx context.Context, spec *ContainerSpec, folders map[string]DataFolder) error
}

// DataFolder describes a volume that replaces a relative bind mount such as ./data.
type DataFolder struct {
	// OtherUsers holds the `user` of each other service that writes to the volume. An empty string
	// means the user of that service's image.
	OtherUsers []string
}
