package proxyimport

import (
	"regexp"
	"strings"
)

// hostVariables lists the variables from which nginx-proxy and its ACME companion read a container's domains.
var hostVariables = []string{"VIRTUAL_HOST", "VIRTUAL_HOST_MULTIPORTS", "LETSENCRYPT_HOST"}

// HostVariables returns the names of the variables that give a container a domain at nginx-proxy.
func HostVariables(environment map[string]string) (names []string) {
	for _, name := range hostVariables {
		if environment[name] != "" {
			names = append(names, name)
		}
	}
	return names
}

// HostRules returns the values of a container's labels and variables that select the requests which a proxy sends to it.
func HostRules(labels, environment map[string]string) (rules []string) {
	for key, value := range labels {
		isSite := !strings.Contains(key, ".") // of caddy-docker-proxy
		if IsLabel(key) && (isSite || strings.HasSuffix(strings.ToLower(key), ".rule")) {
			rules = append(rules, value)
		}
	}
	for _, name := range HostVariables(environment) {
		rules = append(rules, environment[name])
	}
	return rules
}

var domainWord = regexp.MustCompile(`[a-z0-9*-]+(\.[a-z0-9-]+)+`)

// DomainsIn returns the words of a text that have the form of a domain, in lower case.
func DomainsIn(text string) []string { return domainWord.FindAllString(strings.ToLower(text), -1) }
