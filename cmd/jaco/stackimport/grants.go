package stackimport

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/cmd/jaco/composeedit"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/yamlhint"
)

// TrustFile is the path of the trust policy in the fleet repository.
const TrustFile = "trust.yaml"

// Grant is a privilege that a deployment needs.
type Grant struct{ Deployment, Privilege string }

// risks classifies the privileges, the most dangerous first.
var risks = []struct {
	privilege *regexp.Regexp
	effect    string
}{
	{regexp.MustCompile(`^(privileged|cap:(ALL|SYS_ADMIN|SYS_MODULE)|bind:(/|/(var/)?run|/var|/(etc|root|proc|sys|dev|boot)|/var/lib(/(docker|jaco).*)?|` +
		`.*(docker|containerd|podman)\.sock))$`), "can control the node"},
	{regexp.MustCompile(`^(cap:|devices|security_opt|runtime:|annotation:|(network_mode|pid|ipc|uts|userns_mode):host)`), "weakens isolation"},
	{regexp.MustCompile(`^(bind:|volume-driver:|host-gateway|logging:)`), "reaches the node"},
	{regexp.MustCompile(`^restore:`), "can read all backups of that volume"},
	{regexp.MustCompile(`^(volume|network|auth|domain):`), "uses a shared name"},
	{regexp.MustCompile(`^(env|command)-secrets$`), "Docker stores secrets on disk"},
	{regexp.MustCompile(``), ""},
}

func (g Grant) rank() int {
	for i, risk := range risks {
		if risk.privilege.MatchString(g.Privilege) {
			return i
		}
	}
	return len(risks) - 1
}

// Effect describes what the privilege allows.
func (g Grant) Effect() string { return risks[g.rank()].effect }

func sortGrants(grants []Grant) {
	slices.SortStableFunc(grants, func(a, b Grant) int { return cmp.Compare(a.rank(), b.rank()) })
}

// addGrants adds the grants to trust.yaml, and raises its version.
func (r *Result) addGrants(fleet fs.FS) error {
	if len(r.Grants) == 0 {
		return nil
	}
	data, err := fs.ReadFile(fleet, TrustFile)
	if err != nil {
		return err
	}
	var policy struct {
		Allow []struct {
			Deployment string
			Privileges []string
		}
	}
	if err := yaml.Unmarshal(data, &policy); err != nil {
		return fmt.Errorf("read %s: %w", TrustFile, err)
	}
	held := map[string][]string{}
	for _, entry := range policy.Allow {
		held[entry.Deployment] = entry.Privileges
	}
	if r.Grants = slices.DeleteFunc(r.Grants, func(g Grant) bool { return slices.Contains(held[g.Deployment], g.Privilege) }); len(r.Grants) == 0 {
		return nil
	}
	grants := make([]composeedit.Grant, len(r.Grants))
	for i, g := range r.Grants {
		grants[i] = composeedit.Grant{Deployment: g.Deployment, Privileges: []string{g.Privilege}}
	}
	version, err := composeedit.TrustVersion(data)
	if err == nil {
		data, err = composeedit.AddGrants(data, grants)
	}
	if err == nil {
		data, err = composeedit.SetTrustVersion(data, version+1)
	}
	if err != nil {
		return fmt.Errorf("edit %s: %w", TrustFile, err)
	}
	r.Files[TrustFile] = File{Data: data}
	return nil
}

// addNetworks adds the shared networks to cluster.yaml.
func (r *Result) addNetworks(fleet fs.FS, networks []sharedNetwork) error {
	data, err := fs.ReadFile(fleet, desired.ClusterFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	var settings struct{ Networks map[string]yaml.Node }
	if err := yaml.Unmarshal(data, &settings); err != nil {
		return fmt.Errorf("read %s: %w", desired.ClusterFile, err)
	}
	var entries []string
	for _, n := range networks {
		_, known := settings.Networks[n.name]
		if !n.declared || known || !slices.ContainsFunc(r.Grants, func(g Grant) bool { return g.Privilege == "network:"+n.name }) {
			continue
		}
		options := "{}"
		if n.internal {
			options = "{internal: true}"
		}
		r.Networks, entries = append(r.Networks, n.name), append(entries, yamlhint.Word(n.name)+": "+options)
	}
	if len(entries) == 0 {
		return nil
	}
	text, err := composeedit.AddEntries(data, "networks", entries)
	if err != nil {
		return fmt.Errorf("edit %s: %w", desired.ClusterFile, err)
	}
	if _, err := fs.Stat(fleet, "clusters"); err == nil {
		r.Todo = append(r.Todo, "if a file in clusters/ replaces cluster.yaml, copy the new networks into that file")
	}
	r.Files[desired.ClusterFile] = File{Data: text}
	return nil
}
