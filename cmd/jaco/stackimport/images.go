package stackimport

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	imageref "github.com/distribution/reference"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"
)

// Image is an image of the engine.
type Image struct {
	Tags, Digests []string
	// Config holds the settings that the image supplies. It is nil if no container uses the image.
	Config *container.Config
}

// readImages returns the engine's images by ID.
func readImages(ctx context.Context, api *client.Client, containers []Container) (map[string]Image, error) {
	listed, err := api.ImageList(ctx, client.ImageListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list Docker's images: %w", err)
	}
	images := map[string]Image{}
	for _, item := range listed.Items {
		images[item.ID] = Image{Tags: item.RepoTags, Digests: item.RepoDigests}
	}
	for _, c := range containers {
		if images[c.Inspect.Image].Config != nil {
			continue
		}
		inspected, err := api.ImageInspect(ctx, c.Inspect.Image)
		if err != nil { // the containerd store can drop an image while a container uses it
			continue
		}
		image := Image{Tags: inspected.RepoTags, Digests: inspected.RepoDigests, Config: &container.Config{}}
		data, _ := json.Marshal(inspected.Config) // the type always encodes
		if err := json.Unmarshal(data, image.Config); err != nil {
			image.Config = nil
		}
		images[c.Inspect.Image] = image
	}
	return images, nil
}

// fullName returns an image's name with its registry, and with either its digest or its tag.
func fullName(image string) string {
	if named, err := imageref.ParseDockerRef(image); err == nil {
		return named.String()
	}
	return image
}

// hasName reports whether the engine resolves a name to this image.
func (i Image) hasName(name string) bool {
	return slices.ContainsFunc(slices.Concat(i.Tags, i.Digests), func(own string) bool { return fullName(own) == fullName(name) })
}

// digestIn returns the image's digest in the repository of a name, or "" if the image was neither pulled from there nor pushed there.
func (i Image) digestIn(name string) string {
	named, err := imageref.ParseNormalizedNamed(name)
	if err != nil {
		return ""
	}
	for _, own := range i.Digests {
		if digest, found := strings.CutPrefix(fullName(own), named.Name()+"@"); found {
			return digest
		}
	}
	return ""
}

// isSameImage reports whether a container may have been created from the image with the given name.
func (h *Host) isSameImage(name string, c *Container) bool {
	return fullName(name) == fullName(c.Image) || strings.HasPrefix(c.Image, "sha256:") || h.Images[c.Inspect.Image].hasName(name)
}

// keepImage makes a service start with the image of its old container, so that the cutover does not upgrade it.
func (d *deployment) keepImage(service *types.ServiceConfig, c *Container) {
	host := d.options.Host
	if service.Image == "" || host.Images == nil || strings.Contains(service.Image, "@") || !host.isSameImage(service.Image, c) {
		return
	}
	image := host.Images[c.Inspect.Image]
	digest, moved := image.digestIn(service.Image), !image.hasName(service.Image)
	pulls := !slices.Contains([]string{"", types.PullPolicyMissing, types.PullPolicyIfNotPresent, types.PullPolicyNever, types.PullPolicyBuild}, service.PullPolicy)
	switch {
	case digest != "" && (moved || pulls && c.writesData()):
		d.override.service(service.Name).Image = service.Image + "@" + digest
		d.todof("service %s is pinned to the image that it runs, because %s may be another image now; to upgrade, remove its image from %s",
			service.Name, service.Image, overrideFile)
	case moved && c.Running:
		d.failf("%s no longer names the image of container %s; to keep that image, run docker tag %.12s %[1]s, or upgrade first with docker compose up -d",
			service.Image, c.Name, strings.TrimPrefix(c.Inspect.Image, "sha256:"))
	case !moved && (digest == "" || service.Build != nil):
		line := "image " + service.Image + " may exist only on this host; push it to a registry, or it cannot start on another or a rebuilt node"
		if !slices.Contains(d.todo, line) {
			d.todo = append(d.todo, line)
		}
	}
}
