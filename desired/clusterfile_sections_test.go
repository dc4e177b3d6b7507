package desired

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/signing"
)

// delegatedFields lists every field of Cluster that a rule for cluster.yaml can change. Add a field
// only if it gives such a signer no new power. Otherwise put it into a guarded section.
const delegatedFields = `
Nodes.Labels Nodes.Availability Nodes.Ingress SyncInterval MaxPrune
Registries.Prefix Registries.Username Registries.Password
Notifications.Statuses.Forge Notifications.Statuses.API Notifications.Statuses.Repository
Notifications.Statuses.Token Notifications.Statuses.Link Notifications.Statuses.Insecure
Notifications.Channels.Name Notifications.Channels.Type Notifications.Channels.URL Notifications.Channels.URLSecret
Notifications.Channels.Secret Notifications.Channels.Events Notifications.Channels.Insecure
Ingress.ACME.Email Ingress.ACME.CA Ingress.ACME.Disabled Ingress.ACME.StagingFirst Ingress.ACME.Staging
Ingress.ACME.EAB.KeyID Ingress.ACME.EAB.MACKey
Ingress.ACME.DNS.Name Ingress.ACME.DNS.Provider Ingress.ACME.DNS.Token Ingress.ACME.DNS.Server
Ingress.ACME.DNS.KeyName Ingress.ACME.DNS.KeyAlgorithm Ingress.ACME.DNS.Key
Ingress.WebhookDomain Ingress.WebhookSecret Ingress.TrustedProxies
Ingress.ProxyProtocolFrom Ingress.LoginCookies.Name Ingress.LoginCookies.Services
Ingress.Dashboard.Domain Ingress.Dashboard.Allow Ingress.Dashboard.Login Ingress.Dashboard.TLS
Networks.Name Networks.Internal NoRebalance NearLimits
`

// TestClusterFieldsAreClassified fails when a section or a field is added to cluster.yaml without a
// decision on who may change it.
func TestClusterFieldsAreClassified(t *testing.T) {
	unsupported := []string{"placement", "rollout"}
	for _, name := range unsupported {
		if _, err := ParseCluster([]byte(name + ": {}")); err == nil || !strings.Contains(err.Error(), "not supported yet") {
			t.Errorf("section %s is supported now: add it to signing.KnownGuardedSections", name)
		}
	}
	classified := slices.Sorted(slices.Values(slices.Concat(signing.RuleSections(), signing.KnownGuardedSections(), unsupported)))
	if parsed := slices.Sorted(maps.Keys(sectionReaders(nil, nil, nil))); !slices.Equal(parsed, classified) {
		t.Errorf("cluster.yaml has the sections %v, and %v are classified: add a new one to signing.KnownGuardedSections", parsed, classified)
	}

	var fields []string
	for _, field := range reflect.VisibleFields(reflect.TypeFor[Cluster]()) {
		if !slices.ContainsFunc(signing.KnownGuardedSections(), func(section string) bool {
			return strings.EqualFold(strings.ReplaceAll(section, "_", ""), field.Name)
		}) {
			fields = append(fields, leafFields(field.Name, field.Type)...)
		}
	}
	fields = slices.DeleteFunc(fields, func(field string) bool { // these are read from the guarded section oidc
		return strings.HasPrefix(field, "Ingress.OIDC.") || strings.HasPrefix(field, "Ingress.Dashboard.Users.") || strings.HasPrefix(field, "DashboardAccess.")
	})
	if !slices.Equal(fields, strings.Fields(delegatedFields)) {
		t.Errorf("the fields outside guarded sections changed; read the comment of delegatedFields. They are now:\n%s", strings.Join(fields, "\n"))
	}
}

// leafFields returns the paths of all fields in a type, descending into this package's structs.
func leafFields(path string, t reflect.Type) []string {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice || t.Kind() == reflect.Map {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct || t.PkgPath() != reflect.TypeFor[Cluster]().PkgPath() {
		return []string{path}
	}
	var fields []string
	for _, field := range reflect.VisibleFields(t) {
		fields = append(fields, leafFields(path+"."+field.Name, field.Type)...)
	}
	return fields
}

func TestClusterSectionDigests(t *testing.T) {
	seen := map[string]string{}
	for _, text := range []string{
		"1", `"1"`, "1.0", "1.00", "!!float 1", "true", `"true"`, "null", `"null"`, `""`, "[]", "{}", "[a, b]", "[b, a]", "[ab]", "[[a], b]",
		"{a: b}", "{a: [b]}", "{a: {b: c}}", "{a: {}, b: c}",
	} {
		sections, err := ClusterSections([]byte("upgrade: " + text))
		if err != nil {
			t.Fatal(err)
		}
		digest := fmt.Sprintf("%x", sections["upgrade"])
		if other, found := seen[digest]; found {
			t.Errorf("%s and %s have the same digest", text, other)
		}
		seen[digest] = text
	}
	if got := seen["7eaed77ccfdabf09ab47626994ba73530e609e1590a0227f4e11e3a92129a8cb"]; got != "{a: [b]}" {
		t.Errorf("the encoding changed: the stored digest is now that of %q", got)
	}
}
