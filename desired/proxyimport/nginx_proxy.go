package proxyimport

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
func nginxProxyRoutes(services []Service, rules *Rules) (routes []proxyRoute) {
	files := nginxProxyFiles(services, rules)
	hasPasswords := slices.ContainsFunc(services, mountsPasswords)
	for _, s := range services {
		env := map[string]string{}
		maps.Copy(env, s.Environment)
		r := proxyRoute{rules: rules, proxy: proxyNginx, stack: s.Stack, service: s.Name, field: "environment", port: number(env["VIRTUAL_PORT"])}
		r.strip, r.https = env["VIRTUAL_DEST"] == "/", env["VIRTUAL_PROTO"] == "https"
		for _, name := range s.EncryptedVariables {
			if env[name] = "?"; nginxProxyVariable.MatchString(name) {
				r.block("the encrypted variable " + name)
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
		for _, key := range slices.Sorted(maps.Keys(s.Labels)) {
			if strings.HasPrefix(key, "com.github.nginx-proxy.") && !nginxProxyHarmlessLabel.MatchString(key) {
				r.block("the label " + rules.Quote(key))
			}
		}
		r.block(files)
		r.mayRestrict = env["NETWORK_ACCESS"] == "internal" || hasPasswords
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

// mountsPasswords reports whether a service mounts the password files of nginx-proxy.
func mountsPasswords(s Service) bool {
	isPasswords := func(target string) bool { return strings.HasPrefix(target, "/etc/nginx/htpasswd") }
	return strings.Contains(s.Image, proxyNginx) && slices.ContainsFunc(s.MountTargets, isPasswords)
}

// nginxProxyFiles looks for a mounted file that may hold nginx-proxy access rules for any host. It
// returns a description of the mount, or "" if no service has such a mount.
func nginxProxyFiles(services []Service, rules *Rules) string {
	for _, s := range services {
		isProxy := strings.Contains(s.Image, proxyNginx)
		if i := slices.IndexFunc(s.MountTargets, func(target string) bool {
			return nginxProxyFile.MatchString(target) || isProxy && nginxProxyOwnFile.MatchString(target)
		}); i >= 0 {
			return rules.Quote(s.MountTargets[i]) + " in service " + s.Name
		}
	}
	return ""
}
