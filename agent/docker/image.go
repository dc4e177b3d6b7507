package docker

import (
	"context"
	"slices"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/moby/moby/client"

	"github.com/jaco-sh/jaco/agent/engine"
)

const (
	// noTag is the tag that old engines list for an untagged image.
	noTag = "<none>:<none>"
)

var (
	_ engine.Images  = (*Engine)(nil)
	_ engine.Digests = (*Engine)(nil)
)

// Images implements engine.Images.
func (e *Engine) Images(ctx context.Context) ([]engine.StoredImage, error) {
	// List the containers second, so that a container created between the two calls still marks its
	// image as used.
	images, err := e.api().ImageList(ctx, client.ImageListOptions{})
	if err != nil {
		return nil, translate(err)
	}
	containers, err := e.api().ContainerList(ctx, client.ContainerListOptions{All: true})
	if err != nil {
		return nil, translate(err)
	}
	used := map[string]bool{}
	for i := range containers.Items {
		c := &containers.Items[i]
		used[c.ImageID], used[c.Image] = true, true
		if c.ImageManifestDescriptor != nil {
			used[c.ImageManifestDescriptor.Digest.String()] = true
		}
	}
	out := make([]engine.StoredImage, len(images.Items))
	for i := range images.Items {
		image := &images.Items[i]
		tags := slices.DeleteFunc(image.RepoTags, func(tag string) bool { return tag == noTag })
		isUsed := func(name string) bool { return used[name] }
		out[i] = engine.StoredImage{ID: image.ID, Tags: tags, Used: used[image.ID] || slices.ContainsFunc(tags, isUsed)}
	}
	return out, nil
}

// RemoveImage implements engine.Images. It does not force the removal, so the engine keeps an image
// that a container uses.
func (e *Engine) RemoveImage(ctx context.Context, nameOrID string) error {
	_, err := e.api().ImageRemove(ctx, nameOrID, client.ImageRemoveOptions{PruneChildren: true})
	if cerrdefs.IsNotFound(err) {
		return nil
	}
	return translate(err)
}
