package desired

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/distribution/reference"

	"github.com/jaco-sh/jaco/desired/yamlschema"
)

// Registry holds the credentials for pulling images whose name starts with Prefix.
type Registry struct {
	Prefix   string // "registry.example.com/team"
	Username string
	// Password is an armored age file, encrypted to the cluster's recipient.
	Password string
}

// armorHeader is the first line of an armored age file.
const armorHeader = "-----BEGIN AGE ENCRYPTED FILE-----"

// The maximum length of a registry's fields, in bytes.
const (
	maxPrefix   = 255
	maxUsername = 255
	maxPassword = 128 << 10
)

var (
	// registryPrefix matches a host and optional path segments. The host must contain a dot or a
	// port, or be localhost. Otherwise the engine would treat it as a Docker Hub namespace.
	registryPrefix = regexp.MustCompile(`^(localhost|[a-zA-Z0-9-]+(\.[a-zA-Z0-9-]+)+|[a-zA-Z0-9.-]+:[0-9]{1,5}|localhost:[0-9]{1,5})` +
		`(/[a-z0-9]+([._-]+[a-z0-9]+)*)*$`)
	registryUser = regexp.MustCompile(`^[^\s:[:cntrl:]]+$`)
)

// Registry returns the credentials for pulling an image, or nil if the image is pulled anonymously.
// It selects the longest prefix that matches whole path segments of the image's name. Docker Hub
// images have the prefix docker.io.
func (c *Cluster) Registry(image string) *Registry {
	named, err := reference.ParseNormalizedNamed(image)
	if err != nil {
		return nil
	}
	var best *Registry
	for i := range c.Registries {
		r := &c.Registries[i]
		if named.Name() != r.Prefix && !strings.HasPrefix(named.Name(), r.Prefix+"/") {
			continue
		}
		if best == nil || len(r.Prefix) > len(best.Prefix) {
			best = r
		}
	}
	return best
}

func readRegistries(v *value, name string, rep *report) []Registry {
	rep.expect(name, yamlschema.Of(yamlschema.Object))
	if v.shape != mapping {
		rep.addf(v.line, name, "must be a mapping of image name prefixes")
		return nil
	}
	var out []Registry
	for _, e := range v.entries {
		here := join(name, e.key)
		if len(e.key) > maxPrefix || !registryPrefix.MatchString(e.key) {
			rep.addf(e.line, here, "not an image name prefix such as registry.example.com/team")
			continue
		}
		r := Registry{Prefix: e.key}
		rep.fields(e.value, here, map[string]func(entry, string){
			"username": func(e entry, name string) { r.Username = readUsername(e.value, name, rep) },
			"password": func(e entry, name string) { r.Password = readPassword(e.value, name, rep) },
		})
		for _, field := range []string{"username", "password"} {
			rep.expectRequired(here, field)
			if e.value.shape == mapping && e.value.get(field) == nil {
				rep.addf(e.line, join(here, field), "is missing")
			}
		}
		out = append(out, r)
	}
	slices.SortFunc(out, func(a, b Registry) int { return cmp.Compare(a.Prefix, b.Prefix) })
	return out
}

func readUsername(v *value, name string, rep *report) string {
	text, ok := rep.text(v, name)
	if ok && (len(text) > maxUsername || !registryUser.MatchString(text)) {
		rep.addf(v.line, name, "must be a name without spaces and colons, at most %d bytes", maxUsername)
	}
	return text
}

// readPassword reads an encrypted password, or a plaintext password if rep.plaintextSecrets is set.
// Its error messages never quote the value.
func readPassword(v *value, name string, rep *report) string {
	rep.expect(name, yamlschema.Of(yamlschema.String))
	if rep.plaintextSecrets {
		if v.shape == scalar && v.text == "" {
			rep.addf(v.line, name, "is empty, and must be the plaintext secret")
		} else if v.shape != scalar || strings.HasPrefix(strings.TrimSpace(v.text), armorHeader) {
			rep.addf(v.line, name, "must be the plaintext secret, not encrypted")
		}
		return v.text
	}
	if v.shape != scalar || len(v.text) > maxPassword || !strings.HasPrefix(strings.TrimSpace(v.text), armorHeader) {
		rep.addf(v.line, name, "%s", `must be an armored age file, such as the output of jaco bootstrap secret cluster (or backup, in that section); `+
			"if you committed a plaintext secret, rotate it, because it stays in the git history")
		return ""
	}
	return v.text
}
