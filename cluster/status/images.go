package status

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
)

// RegistryDigest returns the digest under which a registry serves the replica's image, such as "sha256:…". It returns "" for an
// image that was built or loaded on the node.
func (r *Replica) RegistryDigest() string {
	_, digest, _ := strings.Cut(r.Digest, "@")
	return digest
}

// ShortDigest abbreviates a digest for display.
func ShortDigest(digest string) string {
	return fmt.Sprintf("%.12s", digest[strings.LastIndex(digest, ":")+1:])
}

// addImageWarnings warns of each service whose replicas have the same spec, but run different images.
func addImageWarnings(in Input, st *Status) {
	for i := range st.Deployments {
		d := &st.Deployments[i]
		for k := range d.Services {
			message := mixedImagesWarning(d.DisplayName(), &d.Services[k])
			if message == "" {
				continue
			}
			if d.Warnings = append(d.Warnings, Warning{Code: CodeMixedImages, Message: message}); !in.partial {
				st.Cluster.Warn(CodeMixedImages, message)
			}
		}
	}
}

// mixedImagesWarning returns the warning for a service, or "". It ignores a service that is being updated.
func mixedImagesWarning(deployment string, s *Service) string {
	nodes, spec := map[string][]string{}, "" // the nodes by digest
	for i := range s.Replicas {
		r := &s.Replicas[i]
		if !r.Phase.Live() || r.RegistryDigest() == "" {
			continue
		}
		if spec != "" && spec != r.SpecHash || strings.Contains(r.Image, "@") {
			return ""
		}
		spec, nodes[r.RegistryDigest()] = r.SpecHash, append(nodes[r.RegistryDigest()], r.Node)
	}
	if len(nodes) < 2 {
		return ""
	}
	var images []string
	for _, digest := range slices.Sorted(maps.Keys(nodes)) {
		images = append(images, ShortDigest(digest)+" on "+cluster.ListNames(slices.Compact(slices.Sorted(slices.Values(nodes[digest])))))
	}
	name := deployment + "/" + s.Name
	return fmt.Sprintf("%s runs %d images as %s: %s\nTo use the tag's current image everywhere, run: jaco bootstrap images --pin %[1]s --newest",
		name, len(nodes), s.Image, strings.Join(images, "; "))
}
