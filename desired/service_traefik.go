package desired

import (
	"strings"

	"github.com/jaco-sh/jaco/desired/proxyimport"
)

// RunsTraefik reports whether the service's image is Traefik.
func (s *Service) RunsTraefik() bool {
	name, _ := proxyimport.IsProxy(s.Container.Image)
	return name == "traefik"
}

// HiddenFromTraefik reports whether the service has the label traefik.enable=false.
func (s *Service) HiddenFromTraefik() bool {
	return strings.EqualFold(s.Container.Labels[proxyimport.TraefikEnable], "false")
}

// BehindTraefik reports whether the service has labels with which Traefik sends requests to it. The receiver may be nil.
func (s *Service) BehindTraefik() bool {
	if s == nil || s.HiddenFromTraefik() {
		return false
	}
	for label := range s.Container.Labels {
		if strings.HasPrefix(strings.ToLower(label), "traefik.") {
			return true
		}
	}
	return false
}
