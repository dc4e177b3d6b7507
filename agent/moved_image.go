package agent

import (
	"context"
	"fmt"
	"strings"

	"github.com/jaco-sh/jaco/agent/images"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// A tag can select another image on each node. JACO cannot tell which of two images is older, so a move waits until the
// target has the image that has written the data. The source's image comes from the raft log. It can only delay the
// move, and never selects an image (guarantee G1).

// checkMovedImages returns an error if a service that moves to this node with the volume v would open its data with
// another image. It waits for the pull of that image.
func checkMovedImages(
	ctx context.Context, local *images.Manager, state Snapshot, view *verified.View, v *cluster.Volume,
) error {
	for _, m := range view.MovingServices(v.DockerName, v.Node) {
		ran := imageOnSource(state, view, m, v.Source)
		if ran == "" {
			continue
		}
		start := images.Start{Deployment: m.Accepted.Name, Revision: m.Accepted.RevisionOf(m.Spec.Name), Service: m.Spec}
		key, image, err := local.Choose(ctx, ctx, start)
		if err == nil { // the result may be cached, and the user may have loaded another image since
			if image, err = local.Lookup(ctx, local.ContainerImage(ctx, key, image)); err != nil {
				local.Forget(key)
			}
		}
		if err != nil {
			return fmt.Errorf("node %s cannot pull image %s: %w", v.Node, m.Spec.Container.Image, err)
		}
		if imageHash(ran) == imageHash(image.ID) || imageHash(ran) == imageHash(image.Digest) {
			continue
		}
		return fmt.Errorf("service %s runs %s as image %.12s, but node %s has image %.12s, "+
			"which may not read the data; to keep the image, run `jaco bootstrap images --pin %s/%[1]s`, and push; "+
			"if no registry has the image, give it a new tag on both nodes, and commit that tag",
			m.Spec.Name, m.Spec.Container.Image, imageHash(ran), v.Node, imageHash(image.Digest),
			view.DisplayName(m.Accepted.Name))
	}
	return nil
}

// imageOnSource returns the digest or ID of the image that a service with data has last run on the source node. It
// returns "" if that image is unknown, or if the signed files select the image that follows it.
func imageOnSource(state Snapshot, view *verified.View, m verified.MovingService, source string) string {
	hasData := !m.Spec.Job && len(verified.DataMounts(m.Accepted.Desired, m.Spec)) > 0
	isPinned := strings.Contains(m.Spec.Container.Image, "@")
	if !hasData || isPinned || m.Accepted.MayMoveToOtherImage() {
		return ""
	}
	var last cluster.Replica
	for _, r := range state.ReplicasOf(m.Accepted.Name) {
		hasRun := r.Service == m.Spec.Name && r.Node == source && !r.StartedAt.IsZero()
		if hasRun && r.Serial >= last.Serial {
			last = r
		}
	}
	spec, _ := view.Spec(last.Deployment, last.Service, last.SpecHash)
	if spec == nil || verified.MayChangeImage(spec, m.Spec) {
		return ""
	}
	return last.ImageDigest
}

// imageHash returns the hexadecimal part of an image's digest or ID.
func imageHash(digest string) string { return digest[strings.LastIndexByte(digest, ':')+1:] }
