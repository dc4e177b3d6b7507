package desired

import (
	"maps"
	"regexp"
	"slices"
	"strings"
)

var (
	// nginxProxyVariable matches the variables with which a container configures its route.
	nginxProxyVariable = regexp.MustCompile(`^(VIRTUAL_.*|NETWORK_ACCESS|EXTERNAL_HTTPS?_PORT)$`)
	// nginxProxyHarmless matches NAME=VALUE for the variables that are translated or do not
	// restrict access. VIRTUAL_ENV belongs to Python.
	nginxProxyHarmless      = regexp.MustCompile(`^(VIRTUAL_(HOST|PORT|PATH|ENV)=(?s:.*)|VIRTUAL_DEST=/?|VIRTUAL_PROTO=https?|NETWORK_ACCESS=external)$`)
	nginxProxyHarmlessLabel = regexp.MustCompile(`\.(loadbalance|keepalive|http[23]\.enable)$`)
	// nginxProxyFile matches the paths in which nginx-proxy finds passwords and access rules.
	nginxProxyFile = regexp.MustCompile(`^/etc/nginx/(htpasswd|vhost\.d)(/|$)`)
	// nginxProxyOwnFile matches general nginx configuration paths that may hold access rules.
	// Ordinary nginx containers use these paths too, so they are checked only in the nginx-proxy
	// container.
	nginxProxyOwnFile = regexp.MustCompile(`^/etc/nginx(/conf\.d(/.*)?|/[^/]*\.conf|/certs/(.*\.)?ca\.crt)?$|nginx\.tmpl$`)
)

// nginxProxyRoutes returns the routes of nginx-proxy's environment variables.
func nginxProxyRoutes(services []proxiedService) (routes []proxyRoute) {
	files := nginxProxyFiles(services)
	for _, s := range services {
		env := map[string]string{}
		maps.Copy(env, s.container.Environment)
		r := proxyRoute{proxy: proxyNginx, service: s.name, field: "environment", port: number(env["VIRTUAL_PORT"]), strip: env["VIRTUAL_DEST"] == "/"}
		r.https = env["VIRTUAL_PROTO"] == "https"
		for _, file := range s.container.SecretEnvironment {
			for _, name := range file.Names {
				if env[name] = "?"; nginxProxyVariable.MatchString(name) {
					r.block("the encrypted variable " + name)
				}
			}
		}
		hosts := commaList(env["VIRTUAL_HOST"])
		if env["VIRTUAL_HOST_MULTIPORTS"] != "" {
			hosts = []string{""}
		}
		for _, name := range slices.Sorted(maps.Keys(env)) {
			if len(hosts) > 0 && nginxProxyVariable.MatchString(name) && !nginxProxyHarmless.MatchString(name+"="+env[name]) {
				r.block("the variable " + name)
			}
		}
		for _, key := range slices.Sorted(maps.Keys(s.labels)) {
			if strings.HasPrefix(key, "com.github.nginx-proxy.") && !nginxProxyHarmlessLabel.MatchString(key) {
				r.block("the label " + quoted(key))
			}
		}
		r.block(files)
		if r.obstacle == "" { // an untranslatable setting may protect the whole host, so do not narrow its route to a path
			r.setPath(env["VIRTUAL_PATH"])
		}
		for _, host := range hosts {
			r.domain = host
			routes = append(routes, r)
		}
	}
	return routes
}

// nginxProxyFiles looks for a mounted file that may hold nginx-proxy access rules for any host. It
// returns a description of the mount, or "" if no service has such a mount.
func nginxProxyFiles(services []proxiedService) string {
	for _, s := range services {
		var targets []string
		for _, m := range s.container.Mounts {
			targets = append(targets, m.Target)
		}
		for _, secret := range s.container.Secrets {
			targets = append(targets, secret.Target)
		}
		isProxy := strings.Contains(s.container.Image, proxyNginx)
		if i := slices.IndexFunc(targets, func(target string) bool {
			return nginxProxyFile.MatchString(target) || isProxy && nginxProxyOwnFile.MatchString(target)
		}); i >= 0 {
			return quoted(targets[i]) + " in service " + s.name
		}
	}
	return ""
}
