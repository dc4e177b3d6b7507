package signing

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// maxReserved limits the number of domains and port ranges in the section "reserved".
const maxReserved = 2_000

// reservations is the section "reserved" of trust.yaml, which assigns domains and host ports to
// environments.
type reservations struct {
	domains map[string]string // environments by domain; "*.example.com" covers every level below example.com
	ports   []portRange       // disjoint
}

type portRange struct {
	first, last uint16
	environment string
}

// DomainOwner returns the other environment of the cluster for which a route's domain is reserved, or
// "". The policy must be the result of For.
//
// The most specific entry decides. A wildcard that no entry covers belongs to any other environment
// that has reserved one of the names that it matches.
func (t *Trust) DomainOwner(domain string) string {
	if owner := t.reserved.domains[domain]; owner != "" {
		return t.otherEnvironment(owner)
	}
	for _, parent, found := strings.Cut(domain, "."); found; _, parent, found = strings.Cut(parent, ".") {
		if owner := t.reserved.domains["*."+parent]; owner != "" {
			return t.otherEnvironment(owner)
		}
	}
	owner := ""
	if below, isWildcard := strings.CutPrefix(domain, "*."); isWildcard {
		for name, environment := range t.reserved.domains {
			if _, parent, _ := strings.Cut(name, "."); parent == below {
				owner = max(owner, t.otherEnvironment(environment)) // independent of the map's order
			}
		}
	}
	return owner
}

// PortOwner returns the other environment of the cluster for which a host port is reserved, or "".
// The policy must be the result of For.
func (t *Trust) PortOwner(port uint16) string {
	for _, r := range t.reserved.ports {
		if r.first <= port && port <= r.last {
			return t.otherEnvironment(r.environment)
		}
	}
	return ""
}

// otherEnvironment returns the environment if it shares the cluster with the policy's environment,
// and "" otherwise.
func (t *Trust) otherEnvironment(environment string) string {
	if environment == t.environment || !slices.Contains(t.pinned, environment) {
		return ""
	}
	return environment
}

// reserved reads the section "reserved".
func (r *trustReader) reserved(n *yaml.Node) error {
	if n == nil {
		return nil
	}
	r.trust.newField = cmp.Or(r.trust.newField, "reserved")
	all := &r.trust.reserved
	all.domains = map[string]string{}
	return eachField(n, "reserved", func(name, value *yaml.Node) error {
		if !r.trust.Declares(name.Value) {
			return trustError(name.Line, "reserved: environment %q is not declared: add it to the top-level field environments", clip([]byte(name.Value)))
		}
		f, err := fields(value, "reserved: "+name.Value, reservedSchema.Names()...)
		if err != nil {
			return err
		}
		if err := all.read(name.Value, "domains", f["domains"], all.addDomain); err != nil {
			return err
		}
		return all.read(name.Value, "ports", f["ports"], all.addPorts)
	})
}

// read calls add for each entry of one list, which may be nil. The parameter "what" of add is the
// prefix for its error messages.
func (r *reservations) read(environment, field string, list *yaml.Node, add func(environment, what string, entry *yaml.Node) error) error {
	if list == nil {
		return nil
	}
	what := "reserved: " + environment + ": " + field
	entries, err := items(list, what)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		if r.count() == maxReserved {
			return trustError(entry.Line, "reserved: more than %d domains and port ranges", maxReserved)
		}
		if err := add(environment, what, entry); err != nil {
			return err
		}
	}
	return nil
}

func (r *reservations) count() int { return len(r.domains) + len(r.ports) }

func (r *reservations) addDomain(environment, what string, entry *yaml.Node) error {
	domain, err := text(entry, what)
	switch {
	case err != nil:
		return err
	case !isDomain(domain) || domain == "*":
		return trustError(entry.Line, `%s: expected a lower-case domain such as shop.example.com or "*.example.com", got %q`, what, clip([]byte(domain)))
	case r.domains[domain] != "":
		return trustError(entry.Line, "%s: %s is already reserved for %s", what, domain, r.domains[domain])
	}
	r.domains[domain] = environment
	return nil
}

func (r *reservations) addPorts(environment, what string, entry *yaml.Node) error {
	from, to, isRange := strings.Cut(entry.Value, "-")
	if !isRange {
		to = from
	}
	first, errFirst := strconv.ParseUint(from, 10, 16)
	last, errLast := strconv.ParseUint(to, 10, 16)
	if errFirst != nil || errLast != nil || first == 0 || first > last {
		return trustError(entry.Line, "%s: expected a port such as 5432 or a range such as 8000-8099, got %q", what, clip([]byte(entry.Value)))
	}
	added := portRange{uint16(first), uint16(last), environment}
	for _, other := range r.ports {
		if added.first <= other.last && other.first <= added.last {
			return trustError(entry.Line, "%s: port %d is already reserved for %s", what, max(added.first, other.first), other.environment)
		}
	}
	r.ports = append(r.ports, added)
	return nil
}
