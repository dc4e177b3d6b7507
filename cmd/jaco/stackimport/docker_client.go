package stackimport

import (
	"cmp"
	"encoding/json"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	imageref "github.com/distribution/reference"

	"github.com/jaco-sh/jaco/desired"
)

// This file replaces or reports the settings of the Docker client's config.json, which a node does not read.

// proxyVariable matches the variables that Compose adds for `proxies`.
var proxyVariable = regexp.MustCompile(`(?i)^(https?|ftp|no|all)_proxy$`)

// proxyVariables returns the proxy variables of a service's container that come from neither the files nor the image. The container
// is the source, because another user's config.json may have applied to it.
func (d *deployment) proxyVariables(service *types.ServiceConfig) map[string]string {
	c := d.containerOf(service.Name)
	values := maps.Clone(c.Environment)
	maps.DeleteFunc(values, func(name, value string) bool {
		image := d.options.Host.Images[c.Inspect.Image].Config
		fromImage := image != nil && slices.Contains(image.Env, name+"="+value)
		return !proxyVariable.MatchString(name) || value == "" || service.Environment[name] != nil || fromImage
	})
	return values
}

// keepProxyVariables gives the services their proxy variables in an env file, because a proxy's URL may hold a password.
func (d *deployment) keepProxyVariables() {
	if d.swarm != nil {
		return
	}
	var first map[string]string
	for _, service := range d.services() {
		values, name := d.proxyVariables(&service), "docker-proxy.env"
		if len(values) == 0 {
			continue
		}
		if first == nil {
			first = values
		} else if !maps.Equal(values, first) {
			name = service.Name + "-" + name
		}
		files := &d.override.service(service.Name).EnvFile
		files.names = append(files.names, d.convertEnv(filepath.Join(d.dir, name), values, false)...)
	}
}

// clientConfig holds the names of the registries in config.json. The passwords are not decoded.
type clientConfig struct {
	Auths       map[string]struct{}
	CredHelpers map[string]string
}

// readLogins returns the registries for which the Docker client has credentials, each with its credential helper or "".
func readLogins(getenv func(string) (string, bool)) map[string]string {
	dir, _ := getenv("DOCKER_CONFIG")
	if home, _ := getenv("HOME"); dir == "" && home != "" {
		dir = filepath.Join(home, ".docker")
	}
	var config clientConfig
	if data, err := os.ReadFile(filepath.Join(dir, "config.json")); dir == "" || err != nil || json.Unmarshal(data, &config) != nil {
		return nil // the client has no credentials then either
	}
	registry := func(address string) string {
		host, _, _ := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(address, "https://"), "http://"), "/")
		return strings.TrimPrefix(host, "index.")
	}
	logins := map[string]string{}
	for address := range config.Auths {
		logins[registry(address)] = ""
	}
	for address, helper := range config.CredHelpers {
		logins[registry(address)] = helper
	}
	return logins
}

// clusterSettings returns the fleet's cluster.yaml, or empty settings if it is missing or invalid.
func (f *importedFleet) clusterSettings() *desired.Cluster {
	data, _ := fs.ReadFile(f.Fleet, desired.ClusterFile)
	parsed, _ := desired.ParseCluster(data)
	return cmp.Or(parsed, &desired.Cluster{})
}

// reportLogins reports each registry of the imported images for which only the Docker client has credentials.
func (f *importedFleet) reportLogins() {
	logins := readLogins(f.Getenv)
	settings := f.clusterSettings()
	for _, d := range f.deployments {
		for _, service := range d.services() {
			named, err := imageref.ParseNormalizedNamed(service.Image)
			if err != nil || strings.HasPrefix(named.Name(), "docker.io/library/") || settings.Registry(service.Image) != nil {
				continue
			}
			registry := imageref.Domain(named)
			helper, loggedIn := logins[registry]
			if !loggedIn {
				continue
			}
			delete(logins, registry)
			remedy := "add it to `registries` in cluster.yaml"
			if helper != "" {
				remedy = "each node needs `" + registry + ": " + helper + "` under credential_helpers in jacod.yaml"
			}
			f.losses = append(f.losses, Loss{Text: "JACO does not use the Docker client's login for " + registry + "; to pull private images from there, " + remedy})
		}
	}
}
