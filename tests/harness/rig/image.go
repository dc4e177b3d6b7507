package rig

import (
	"archive/tar"
	"bytes"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
)

// Image describes a single-layer image with a few files. Building it needs neither network access
// nor a builder.
type Image struct {
	// Ref is the name and tag, such as "web:1".
	Ref string
	// Binary is the path of a static binary on this machine. It is copied into the image's root
	// directory under its base name, and becomes the entrypoint.
	Binary string
	// Env is stored in the image, so different values give different image IDs.
	Env map[string]string
	// Files maps absolute paths in the image to file contents.
	Files map[string]string
	// Copies maps absolute paths in the image to files on this machine, which are copied with their
	// permissions.
	Copies map[string]string
	// Dirs lists the absolute paths of directories to which every user can write.
	Dirs []string
	// Healthcheck is the argument of a Dockerfile HEALTHCHECK instruction, "CMD …". Most tests
	// define the health check in the compose file instead.
	Healthcheck string
}

// WebImage returns an image of examples/web with the given ref and VERSION variable. The binary
// comes from Bin("web") or BuildStatic.
func WebImage(ref, version, binary string) Image {
	return Image{Ref: ref, Binary: binary, Env: map[string]string{"VERSION": version}}
}

func (img Image) changes() []string {
	changes := []string{fmt.Sprintf("ENTRYPOINT [%q]", img.entrypoint())}
	for k, v := range img.Env {
		changes = append(changes, fmt.Sprintf("ENV %s=%q", k, v))
	}
	if img.Healthcheck != "" {
		changes = append(changes, "HEALTHCHECK "+img.Healthcheck)
	}
	slices.Sort(changes)
	return changes
}

func (img Image) entrypoint() string { return "/" + filepath.Base(img.Binary) }

// rootfs returns the image's file system as a tar archive.
func (img Image) rootfs() ([]byte, error) {
	binary, err := os.ReadFile(img.Binary)
	if err != nil {
		return nil, fmt.Errorf("build image %s: %w", img.Ref, err)
	}
	var buf bytes.Buffer
	w := tar.NewWriter(&buf)
	add := func(name string, mode int64, data []byte) error {
		hdr := &tar.Header{Name: path.Clean(name)[1:], Mode: mode, Size: int64(len(data))}
		if err := w.WriteHeader(hdr); err != nil {
			return fmt.Errorf("build image %s: %w", img.Ref, err)
		}
		if _, err := w.Write(data); err != nil {
			return fmt.Errorf("build image %s: %w", img.Ref, err)
		}
		return nil
	}
	if err := add(img.entrypoint(), 0o755, binary); err != nil {
		return nil, err
	}
	for _, name := range img.Dirs {
		if err := w.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: path.Clean(name)[1:] + "/", Mode: 0o1777}); err != nil {
			return nil, fmt.Errorf("build image %s: %w", img.Ref, err)
		}
	}
	for name, data := range img.Files {
		if !path.IsAbs(name) {
			return nil, fmt.Errorf("build image %s: path %q is not absolute", img.Ref, name)
		}
		if err := add(name, 0o644, []byte(data)); err != nil {
			return nil, err
		}
	}
	for name, from := range img.Copies {
		info, err := os.Stat(from)
		if err != nil {
			return nil, fmt.Errorf("build image %s: %w", img.Ref, err)
		}
		data, err := os.ReadFile(from)
		if err != nil {
			return nil, fmt.Errorf("build image %s: %w", img.Ref, err)
		}
		if err := add(name, int64(info.Mode().Perm()), data); err != nil {
			return nil, err
		}
	}
	if err := w.Close(); err != nil {
		return nil, fmt.Errorf("build image %s: %w", img.Ref, err)
	}
	return buf.Bytes(), nil
}
