package stackimport

import (
	"errors"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/desired/proxyimport"
)

// The folders of nginx-proxy's files for single domains.
const (
	nginxCertificates = "/etc/nginx/certs" // ca.crt and DOMAIN.ca.crt
	nginxSites        = "/etc/nginx/vhost.d"
	nginxPasswords    = "/etc/nginx/htpasswd"
)

var (
	// acmeLocation matches the block that acme-companion adds to a file in nginxSites.
	acmeLocation = regexp.MustCompile(`(?s)## Start of configuration add by letsencrypt container.*?## End of configuration add by letsencrypt container`)
	// siteFile matches the name of a file that applies to one domain.
	siteFile = regexp.MustCompile(`^([a-z0-9-]+(?:\.[a-z0-9-]+)+)(?:_[0-9a-f]{40})?(?:_location(?:_override)?)?$`)
)

// readNginxProxy adds the obstacles in nginx-proxy's folders to the input of the translation. It returns the
// paths that need no further check.
func readNginxProxy(files containerFiles, in *proxyimport.Deployment) (known []string) {
	isAuthority := func(name string) bool { return strings.HasSuffix(name, "ca.crt") }
	if names, err := files.mountedFiles(nginxCertificates); err != nil || slices.ContainsFunc(names, isAuthority) {
		in.Obstacle = "the client certificates that a file *ca.crt in " + nginxCertificates + " may require"
	}
	known = []string{"/etc/nginx/network_internal.conf"} // used only with NETWORK_ACCESS, which blocks a route anyway
	in.DomainObstacles = map[string]string{}
	for _, folder := range []string{nginxSites, nginxPasswords} {
		names, err := files.mountedFiles(folder)
		if err != nil {
			continue
		}
		known = append(known, folder)
		for _, name := range names {
			data, err := files.read(name)
			isEmpty := err == nil && strings.TrimSpace(acmeLocation.ReplaceAllString(string(data), "")) == ""
			switch site := siteFile.FindStringSubmatch(path.Base(name)); {
			case isEmpty && folder == nginxSites, strings.HasPrefix(path.Base(name), "."):
			case site != nil:
				in.DomainObstacles[site[1]] = "the proxy's file " + name
			default:
				in.Obstacle = "the proxy's file " + name
			}
		}
	}
	return known
}

// mountedFiles lists the files below a folder, including separately mounted files. The folder may be missing.
func (c containerFiles) mountedFiles(folder string) (names []string, err error) {
	if names, err = c.filesBelow(folder); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, v := range c.service.Volumes {
		if strings.HasPrefix(path.Clean(v.Target), folder+"/") {
			names = append(names, v.Target)
		}
	}
	return names, nil
}
