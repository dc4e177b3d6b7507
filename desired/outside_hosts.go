package desired

import (
	"net/netip"
	"regexp"
	"slices"
	"strings"
)

// These patterns decide which revisions are refused, so they change only with a new version of signing.Rules.
var (
	// addressName matches the names of variables that usually hold the address of another system.
	addressName = regexp.MustCompile(`(?i)(^|_)(ADDR|ADDRESS|BROKERS?|BUCKET|DOMAIN|DSN|ENDPOINT|HOSTS?|HOSTNAME|` +
		`SERVERS?|URI|URL)$|^PGHOST$`)
	// commonDomain matches the values that are a host name under any variable's name.
	commonDomain = regexp.MustCompile(`(?i)^([a-z0-9-]+\.)+(com|net|org|io|dev|cloud|co|de|eu|fr|nl|uk|us|` +
		`corp|internal|lan|local|example|test)$`)
	// noHost matches the switches, numbers, paths and patterns that a variable with an addressName may hold.
	noHost = regexp.MustCompile(`(?i)^(true|false|yes|no|on|off|none|null|auto|unix|\d*)$|^[/*_[]`)
	// camelCaseWord matches the start of a word within a name such as dbHost.
	camelCaseWord = regexp.MustCompile(`([a-z])([A-Z])`)
)

// ownHosts holds the host names, in lower case, that lead to a deployment itself.
type ownHosts map[string]bool

func (b riskFinder) ownHosts() ownHosts {
	d := b.d
	hosts := ownHosts{"localhost": true, "": true}
	for i := range d.Routes {
		hosts[d.Routes[i].Domain] = true
	}
	for i := range d.Services {
		s := &d.Services[i]
		names := []string{s.Name, s.Name + "." + d.Folder, s.Name + "." + d.Name, s.Container.Hostname}
		for _, at := range s.Container.Networks {
			names = append(names, at.Aliases...)
		}
		for _, name := range names {
			hosts[strings.ToLower(name)] = true
		}
	}
	return hosts
}

// has also accepts a host with a template, or with a variable that is encrypted or belongs to the environment.
func (h ownHosts) has(host string) bool {
	if address, err := netip.ParseAddr(host); err == nil {
		return address.IsLoopback() || address.IsUnspecified()
	}
	host = strings.ToLower(strings.Trim(host, "."))
	_, parent, _ := strings.Cut(host, ".")
	replica := strings.TrimRight(host, "0123456789") + "{{.task.slot}}"
	isNamed := h[host] || h["*."+parent] || h[replica]
	return isNamed || strings.Contains(host, "{")
}

// hostOfAddress returns the host of an address such as user@host:port/path.
func hostOfAddress(address string) string {
	if end := strings.IndexAny(address, "/?#\"' \t\n"); end >= 0 {
		address = address[:end]
	}
	address = address[strings.LastIndexByte(address, '@')+1:]
	if host, isIPv6 := strings.CutPrefix(address, "["); isIPv6 {
		host, _, _ = strings.Cut(host, "]")
		return host
	}
	if end := strings.IndexAny(address, ":,;)"); end >= 0 {
		return address[:end]
	}
	return address
}

// outsideURLs returns the hosts of the URLs in a text that lead out of the deployment.
func (h ownHosts) outsideURLs(text string) (hosts []string) {
	for _, address := range strings.Split(text, "://")[1:] {
		if host := hostOfAddress(address); !h.has(host) && !strings.HasPrefix(host, "*") && host != "+" {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// outside returns the hosts outside the deployment that a variable seems to name.
func (h ownHosts) outside(name, text string) (hosts []string) {
	if strings.Contains(text, "://") || len(text) > maxMessage {
		return h.outsideURLs(text)
	}
	isAddress := len(name) <= maxDomain && addressName.MatchString(name)
	for address := range strings.FieldsFuncSeq(text, func(r rune) bool { return strings.ContainsRune(",; ", r) }) {
		key, assigned, isAssignment := strings.Cut(address, "=") // as in a connection string
		isHost := isAddress
		if isAssignment {
			isHost = slices.Contains([]string{"host", "server", "source"}, strings.ToLower(key))
			address = assigned
		} else if strings.Contains(address, "@") && strings.Count(address, ":") == 0 { // an e-mail address
			continue
		}
		host := hostOfAddress(strings.Replace(address, "@tcp(", "@", 1))
		ip, _ := netip.ParseAddr(host)
		isRange := ip.IsValid() && strings.Contains(address, host+"/")
		isHost = isHost || commonDomain.MatchString(host) || ip.Is4() && !isRange
		if isHost && !h.has(host) && !noHost.MatchString(host) {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// asVariableName converts the name of an option or a setting, such as db-host or dbHost, to the form of a variable.
func asVariableName(name string) string {
	name = camelCaseWord.ReplaceAllString(name, "${1}_$2")
	return strings.ReplaceAll(strings.ReplaceAll(name, "-", "_"), ".", "_")
}

// outsideInCommand returns the outside hosts in a command line. It reads an option like a variable of the same name.
func (h ownHosts) outsideInCommand(line string) (hosts []string) {
	option := "" // the previous word, if that is an option without a value
	for word := range strings.FieldsSeq(line) {
		word = strings.Trim(word, `"'`)
		name := option
		option = ""
		if strings.HasPrefix(word, "-") && !strings.Contains(word, "://") {
			var hasValue bool
			if name, word, hasValue = strings.Cut(word, "="); !hasValue {
				option = name
			}
		}
		if word = strings.TrimLeft(word, `"'`); strings.IndexAny(word, "$`&|<>.") == 0 { // shell syntax, or a path
			name = ""
		}
		hosts = append(hosts, h.outside(asVariableName(name), word)...)
	}
	return hosts
}
