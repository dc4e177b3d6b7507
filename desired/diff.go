package desired

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// ChangeKind is the way in which a service differs between two revisions.
type ChangeKind string

// The kinds of changes, in the order in which they are listed.
const (
	Added         ChangeKind = "added"
	Removed       ChangeKind = "removed"
	Replaced      ChangeKind = "replaced"       // its replicas are replaced
	Scaled        ChangeKind = "scaled"         // mode or number of replicas
	Moved         ChangeKind = "moved"          // placement
	UpdatedPolicy ChangeKind = "updated-policy" // a setting that replaces no replica, such as update_config, restart, depends_on or triggers
	Routed        ChangeKind = "routed"         // its ingress routes
)

// Change is one kind of difference in one service. A service can have several changes.
type Change struct {
	Service string
	Kind    ChangeKind
	// Fields lists the fields that differ, such as "image" or "environment.LOG_LEVEL", sorted.
	// Values are omitted because they may be secret.
	Fields []string
}

// Diff returns the changes between two revisions, sorted by service and kind. A nil argument means
// that the deployment does not exist.
func Diff(old, new *Deployment) []Change {
	old, new = cmp.Or(old, &Deployment{}), cmp.Or(new, &Deployment{})
	names := map[string]bool{}
	for _, d := range []*Deployment{old, new} {
		for _, s := range d.Services {
			names[s.Name] = true
		}
	}
	routes := routeChanges(old, new)
	var out []Change
	for _, name := range slices.Sorted(maps.Keys(names)) {
		switch a, b := old.Service(name), new.Service(name); {
		case a == nil:
			out = append(out, Change{Service: name, Kind: Added})
		case b == nil:
			out = append(out, Change{Service: name, Kind: Removed})
		default:
			out = append(out, diffService(old, new, a, b)...)
		}
		if fields := routes[name]; len(fields) > 0 {
			slices.Sort(fields)
			out = append(out, Change{name, Routed, fields})
		}
	}
	return out
}

// DiffWithVolumeNodes is like Diff, but also lists the services whose volumes have another x-jaco-home or x-jaco-node.
// Use it for display. Diff defines which revisions a rollback treats as equal.
func DiffWithVolumeNodes(old, new *Deployment) []Change {
	changes := Diff(old, new)
	if old == nil || new == nil {
		return changes
	}
	for i := range new.Services {
		before, after := old.Service(new.Services[i].Name), &new.Services[i]
		if before == nil {
			continue
		}
		var fields []string
		for _, field := range []string{"x-jaco-home", "x-jaco-node"} {
			if !maps.Equal(volumeNodes(old, &before.Container, field), volumeNodes(new, &after.Container, field)) {
				fields = append(fields, field)
			}
		}
		if len(fields) > 0 {
			changes = append(changes, Change{after.Name, Moved, fields})
		}
	}
	slices.SortStableFunc(changes, func(a, b Change) int { return strings.Compare(a.Service, b.Service) })
	return changes
}

// volumeNodes returns the values of the field x-jaco-home or x-jaco-node for a container's volumes, or nil if none has it.
func volumeNodes(d *Deployment, c *Container, field string) map[string]string {
	nodes := map[string]string{}
	for _, m := range c.Mounts {
		switch v := d.Volume(m.Volume); {
		case v == nil:
		case field == "x-jaco-home" && v.Home != "":
			nodes[v.Name] = v.Home
		case field == "x-jaco-node" && v.Node != "":
			nodes[v.Name] = v.Node
		}
	}
	if len(nodes) == 0 {
		return nil
	}
	return nodes
}

// SameContainer reports whether two specs of a service result in the same container. Their hashes can still differ,
// because the hash covers which volumes are external.
func SameContainer(old, new *Deployment, a, b *Service) bool {
	withoutExternal := func(d Deployment) *Deployment {
		d.Volumes = slices.Clone(d.Volumes)
		for i := range d.Volumes {
			d.Volumes[i].External = false
		}
		return &d
	}
	return len(replacedFields(withoutExternal(*old), withoutExternal(*new), a, b)) == 0
}

func diffService(old, new *Deployment, a, b *Service) []Change {
	var out []Change
	add := func(kind ChangeKind, fields []string) {
		if len(fields) > 0 {
			slices.Sort(fields)
			out = append(out, Change{a.Name, kind, fields})
		}
	}
	var checkFields []string
	if OnlyCheckDiffers(old, new, a, b) {
		checkFields = replacedFields(old, new, a, b)
	} else {
		add(Replaced, replacedFields(old, new, a, b))
	}
	add(Scaled, differing("", map[string][2]any{
		"mode":     {a.Mode, b.Mode},
		"replicas": {a.Replicas, b.Replicas},
	}))
	add(Moved, differing("placement.", map[string][2]any{
		"strategy":              {a.Placement.Strategy, b.Placement.Strategy},
		"hosts":                 {a.Placement.Hosts, b.Placement.Hosts},
		"constraints":           {a.Placement.Constraints, b.Placement.Constraints},
		"max_replicas_per_node": {a.Placement.MaxReplicasPerNode, b.Placement.MaxReplicasPerNode},
	}))
	settings := differing("", map[string][2]any{
		"placement.preferences": {a.Placement.Preferences, b.Placement.Preferences}, // a change moves no replica immediately
		"update_config":         {a.Update, b.Update},
		"rollback_config":       {a.Rollback, b.Rollback},
		"restart_policy":        {a.Restart, b.Restart},
		"depends_on":            {a.DependsOn, b.DependsOn},
		"x-jaco-drain":          {a.Drain, b.Drain},
		CanaryField:             {a.Canary, b.Canary},
		replaceUnhealthyField:   {a.ReplaceUnhealthy, b.ReplaceUnhealthy},
		LeaveDataField:          {a.LeaveData, b.LeaveData},
		ShareWritesField:        {a.ShareWrites, b.ShareWrites},
		"x-jaco-timeout":        {a.Timeout, b.Timeout},
		"x-jaco-backup":         {backupsOf(old, &a.Container), backupsOf(new, &b.Container)},
		"rebalance":             {!a.NoRebalance, !b.NoRebalance},
		"preview.reach":         {old.PreviewReach(), new.PreviewReach()},
		"schedules":             {!old.NoSchedules || len(b.Schedules) == 0, !new.NoSchedules || len(b.Schedules) == 0},
		"triggers":              {true, a.OnDemand == b.OnDemand && slices.EqualFunc(a.Schedules, b.Schedules, Schedule.Equal)},
	})
	add(UpdatedPolicy, append(settings, checkFields...))
	return out
}

// differing returns the names of the pairs whose values differ. Empty and nil slices are equal.
func differing(prefix string, pairs map[string][2]any) []string {
	var out []string
	for name, pair := range pairs {
		a, b := reflect.ValueOf(pair[0]), reflect.ValueOf(pair[1])
		if a.Kind() == reflect.Slice && a.Len() == 0 && b.Len() == 0 {
			continue
		}
		if !reflect.DeepEqual(pair[0], pair[1]) {
			out = append(out, prefix+name)
		}
	}
	return out
}

// replacedFields returns the fields in which the specs of two services differ. Variables, labels,
// files and secrets are listed individually.
func replacedFields(old, new *Deployment, a, b *Service) []string {
	var out []string
	for _, name := range changedFields(specFields(old, &a.Container), specFields(new, &b.Container)) {
		switch name {
		case "environment":
			out = append(out, differingKeys(name, a.Container.Environment, b.Container.Environment)...)
		case "secret_values":
			out = append(out, differingKeys("environment", encodedSecretTexts(a.Container.SecretValues), encodedSecretTexts(b.Container.SecretValues))...)
		case "secret_labels":
			out = append(out, differingKeys("labels", encodedSecretTexts(a.Container.SecretFields.Labels), encodedSecretTexts(b.Container.SecretFields.Labels))...)
		case "secret_command", "secret_entrypoint", "secret_healthcheck":
			out = append(out, strings.TrimPrefix(name, "secret_"))
		case "labels":
			out = append(out, differingKeys(name, a.Container.Labels, b.Container.Labels)...)
		case "files":
			out = append(out, differingKeys(name, filesByPath(&a.Container), filesByPath(&b.Container))...)
		case "secrets":
			out = append(out, differingKeys(name, secretsByName(&a.Container), secretsByName(&b.Container))...)
		case "secret_environment":
			out = append(out, differingKeys("env_file", envFilesByPath(&a.Container), envFilesByPath(&b.Container))...)
		default:
			out = append(out, strings.TrimSuffix(name, "_definitions"))
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

func differingKeys(prefix string, a, b map[string]string) []string {
	var out []string
	for _, m := range []map[string]string{a, b} {
		for key := range m {
			va, inA := a[key]
			vb, inB := b[key]
			if name := prefix + "." + key; (inA != inB || va != vb) && !slices.Contains(out, name) {
				out = append(out, name)
			}
		}
	}
	return out
}

// routeChanges returns the routes that are added, changed or removed, by service.
func routeChanges(old, new *Deployment) map[string][]string {
	before, out := map[string]*Route{}, map[string][]string{}
	changed := func(r *Route) {
		if field := "routes." + r.Key(); !slices.Contains(out[r.Service], field) {
			out[r.Service] = append(out[r.Service], field)
		}
	}
	for i := range old.Routes {
		before[old.Routes[i].Key()] = &old.Routes[i]
	}
	for i := range new.Routes {
		r := &new.Routes[i]
		was := before[r.Key()]
		delete(before, r.Key())
		if was != nil && sameRoute(*was, *r) && sameSecrets(old, new, r) {
			continue
		}
		changed(r)
		if was != nil {
			changed(was)
		}
	}
	for _, r := range before {
		changed(r)
	}
	return out
}

// sameSecrets reports whether two revisions have the same certificate and password file for a route.
func sameSecrets(old, new *Deployment, r *Route) bool {
	return sameRouteSecret(old.RouteSecret(r.TLS.Secret), new.RouteSecret(r.TLS.Secret)) &&
		(r.Auth == nil || sameRouteSecret(old.PasswordFile(r.Auth.Basic), new.PasswordFile(r.Auth.Basic)))
}

func sameRouteSecret(a, b *RouteSecret) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.File.Path == b.File.Path && slices.Equal(a.File.digest(), b.File.digest())
}

// sameRoute reports whether two routes are equal, ignoring File and Line.
func sameRoute(a, b Route) bool {
	a.File, a.Line, b.File, b.Line = "", 0, "", 0
	return a.Equal(&b)
}
