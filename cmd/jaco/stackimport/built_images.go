package stackimport

import (
	"cmp"

	"github.com/compose-spec/compose-go/v2/types"
)

// nameBuiltImages lets each service that has `build` but no `image` run the image that Compose has built on the node.
func (d *deployment) nameBuiltImages() {
	for _, service := range d.services() {
		if service.Build == nil || d.written.Services[service.Name].Image != "" {
			continue
		}
		var defaultName string
		if len(d.members) == 0 { // a combined stack does not record the project of each service
			defaultName = d.project + "-" + service.Name
		}
		service.Image = cmp.Or(d.containerOf(service.Name).Image, defaultName)
		if service.Image == "" {
			continue
		}
		d.model.Services[service.Name] = service
		s := d.override.service(service.Name)
		s.Image, s.PullPolicy = service.Image, types.PullPolicyNever
		d.lossf("service %s keeps its image %s, but JACO never builds it again; to update it, push an image to a registry, and replace `image` and `pull_policy` in %s",
			service.Name, service.Image, overrideFile)
	}
}
