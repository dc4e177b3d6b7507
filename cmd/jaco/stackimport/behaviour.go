package stackimport

import (
	"regexp"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/jaco-sh/jaco/desired"
)

// behaviourOverride holds the settings with which a service runs as its old container did.
type behaviourOverride struct {
	Restart string `yaml:"restart,omitempty"`
}

// managerImage matches the images of tools that act on other containers.
var managerImage = regexp.MustCompile(`watchtower|portainer|dockge|autoheal|ouroboros|whats-up-docker|getwud|komodo|sablier|ofelia|deunhealth`)

// keepBehaviour adds the settings with which a service runs as it did before.
func (d *deployment) keepBehaviour(service *types.ServiceConfig) {
	c := d.containerOf(service.Name)
	switch {
	case c.Finished && service.Restart == "":
		d.override.service(service.Name).Restart = types.RestartPolicyNo
		d.todof("service %s has exited, so it gets restart: \"no\"; JACO runs it again after the cutover, unless you set its replicas to 0 in %s", service.Name, desired.OverlayFile)
	case len(d.containers) > 0 && d.swarm == nil && !c.Running && service.GetScale() > 0:
		d.todof("service %s is not running, but JACO will start it; to prevent that, set its replicas to 0 in %s", service.Name, desired.OverlayFile)
	}
	if d.options.Node != "" && d.swarm == nil {
		d.settings.Services = append(d.settings.Services, placement{Name: service.Name, Placement: desired.Hosts, Hosts: []string{d.options.Node}})
	}
	for _, name := range d.replaced {
		if _, depends := service.DependsOn[name]; depends {
			d.override.service(service.Name).makeOptional(name)
		}
	}
	if managerImage.MatchString(service.Image) {
		d.todof("service %s manages containers, but JACO's containers have generated names and no Compose labels, and JACO undoes changes to them; "+
			"remove the service (for image updates, see docs/deploy/image-updates.md; for unhealthy containers, docs/deploy/rollouts.md)", service.Name)
	}
}
