package config

import (
	"fmt"
	"regexp"
	"strings"
)

var (
	// registryHostPattern matches a host as Docker recognizes it in an image name: it has a dot or a
	// port, or is localhost.
	registryHostPattern = regexp.MustCompile(`^(localhost|[a-zA-Z0-9-]+(\.[a-zA-Z0-9-]+)+|([a-zA-Z0-9.-]+|\[[0-9a-fA-F:]+\]):[0-9]{1,5})$`)
	helperNamePattern   = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9_.-]*$`)
)

func validateCredentialHelpers(helpers map[string]string) error {
	for host, name := range helpers {
		if !registryHostPattern.MatchString(host) || host == "index.docker.io" {
			return fmt.Errorf("credential_helpers: %q is not a registry host; write it as in an image name, such as registry.example.com:5000, or docker.io for Docker Hub", host)
		}
		if !helperNamePattern.MatchString(name) || strings.HasPrefix(name, "docker-credential-") {
			return fmt.Errorf("credential_helpers.%s: %q is not a helper name; for the program docker-credential-ecr-login, write ecr-login", host, name)
		}
	}
	return nil
}
