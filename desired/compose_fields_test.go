package desired

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/schema"
	"github.com/google/go-cmp/cmp"
)

// TestEveryFieldIsDecided fails if the Compose schema has a field that the table does not cover,
// which happens after an upgrade of compose-go.
func TestEveryFieldIsDecided(t *testing.T) {
	table := newFieldTable()
	paths := schema.AttributePaths()
	if len(paths) < 700 {
		t.Fatalf("compose's schema has only %d fields", len(paths))
	}
	for _, path := range paths {
		if err := decided(table, path.String()); err != nil {
			t.Error(err)
		}
	}
	for _, path := range []string{"services.*.brand_new", "services.*.env_file.[].brand_new", "brand_new", "networks.*.labels_new"} {
		if decided(table, path) == nil {
			t.Errorf("%s: a field without a row was not detected", path)
		}
	}
}

// decided returns an error unless path has a row, or is nested under an ignored or refused row.
func decided(table *fieldTable, path string) error {
	if below, ok := strings.CutPrefix(path, anyJob+"."); ok && !strings.HasPrefix(below, "triggers") {
		path = "services.*." + below
	}
	if table.rows[path] != nil {
		return nil
	}
	for at, last := splitField(path); ; at, last = splitField(at) {
		if f := table.rows[at]; f != nil && f.verdict != honoured {
			return nil
		} else if f != nil && last != "[]" || at == "" {
			return fmt.Errorf("%s: no row in the table", path)
		}
	}
}

// TestNoFieldIsInvented fails if the table has a row for a field that Compose does not have.
func TestNoFieldIsInvented(t *testing.T) {
	known := map[string]bool{
		"volumes.*.x-jaco-prune":              true,
		"volumes.*.x-jaco-from":               true,
		"volumes.*.x-jaco-shared":             true,
		"volumes.*.x-jaco-home":               true,
		"volumes.*.x-jaco-node":               true,
		"services.*.x-jaco-replace-unhealthy": true,
		"services.*.x-jaco-leave-data":        true,
		"services.*.x-jaco-share-writes":      true,
		"services.*.x-jaco-canary":            true,
		"services.*.x-jaco-drain":             true,
		"services.*.x-jaco-timeout":           true,
		"services.*.x-jaco-update":            true,
		"services.*.x-jaco-update.tag":        true,
		"services.*.ports.[]":                 true, // the short syntax
		"services.*.volumes.[]":               true,

		"jobs.*.triggers.schedule.[]": true,
	}
	for _, path := range schema.AttributePaths() {
		known[path.String()] = true
	}
	seen := map[string]bool{}
	for _, section := range fieldSections() {
		for _, f := range section.fields {
			isBelow := func(key string) bool { return strings.Contains(f.path, "."+key) }
			ownKeys := []string{"x-jaco-backup", "x-jaco-restore", "x-jaco-failover", "x-jaco-ignore-backups", NodeCheckField}
			if !known[f.path] && !slices.ContainsFunc(ownKeys, isBelow) {
				t.Errorf("%s: compose has no such field", f.path)
			}
			if seen[f.path] {
				t.Errorf("%s: two rows", f.path)
			}
			if f.verdict != honoured && f.note == "" {
				t.Errorf("%s: %s field has no note", f.path, f.verdict)
			}
			seen[f.path] = true
		}
	}
}

// TestRefusedFieldsAreRefused writes each ignored or refused field into a compose file, and checks
// the resulting note or problem.
func TestRefusedFieldsAreRefused(t *testing.T) {
	for _, section := range fieldSections() {
		for _, f := range section.fields {
			if f.verdict == honoured || f.path == "services.*.build" {
				continue
			}
			text, name := writeField(f.path)
			if example, ok := examples[f.path]; ok {
				text, name = example[0], example[1]
			}
			d, err := compose(text)
			if f.verdict == ignored {
				if err != nil || len(d.Ignored) != 1 || d.Ignored[0].Field != name || d.Ignored[0].Line == 0 {
					t.Errorf("%s: want one note and no error, got %v, %v\n%s", f.path, d, err, text)
				}
				continue
			}
			want := fmt.Sprintf("%s: refused, %s: %s", name, f.verdict, f.note)
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: error %v\ndoes not contain %q\n%s", f.path, err, want, text)
			}
		}
	}
}

// examples holds a file and field name for the ignored fields that are valid only together with
// other fields.
var examples = func() map[string][2]string {
	const head = "services:\n  some:\n    image: nginx\n    "
	out := map[string][2]string{
		"services.*.x-jaco-healthcheck.start_interval": {
			head + "x-jaco-healthcheck: {port: 80, start_interval: 1s}\n", "services.some.x-jaco-healthcheck.start_interval",
		},
		"services.*.ports.[].name":            {head + "ports: [{target: 80, name: web}]\n", "services.some.ports[0].name"},
		"services.*.ports.[].app_protocol":    {head + "ports: [{target: 80, app_protocol: http}]\n", "services.some.ports[0].app_protocol"},
		"services.*.volumes.[].volume.labels": {head + "volumes: [{type: volume, target: /x, volume: {labels: {a: b}}}]\n", "services.some.volumes[0].volume.labels"},
		"services.*.volumes.[].consistency":   {head + "volumes: [{type: volume, target: /x, consistency: cached}]\n", "services.some.volumes[0].consistency"},
	}
	for _, field := range []string{"driver_opts", "gw_priority", "interface_name", "link_local_ips", "mac_address", "priority", "use_service_name_alias"} {
		out["services.*.networks.*."+field] = [2]string{head + "networks: {net: {" + field + ": null}}\nnetworks: {net: {}}\n", "services.some.networks.net." + field}
	}
	return out
}()

// writeField returns a compose file that sets the field at path, and the field's name.
func writeField(path string) (text, name string) {
	parts := strings.Split(path, ".")
	text = "null"
	for i := len(parts) - 1; i > 0; i-- {
		switch parts[i] {
		case "[]":
			text = "[" + text + "]"
			name = "[0]" + name
		case "*":
			text = "{some: " + text + "}"
			name = ".some" + name
		default:
			text = "{" + parts[i] + ": " + text + "}"
			name = "." + parts[i] + name
		}
	}
	if parts[0] == "services" {
		inner := strings.TrimSuffix(strings.TrimPrefix(text, "{some: {"), "}")
		return "services: {some: {image: nginx, " + inner + "}\n", "services" + name
	}
	return "services: {web: {image: nginx}}\n" + parts[0] + ": " + text + "\n", parts[0] + name
}

const (
	docsFile   = "../docs/reference/compose.md"
	docsBegin  = "<!-- fields: written by `go test ./desired -run TestDocs -update` -->\n"
	docsEnding = "<!-- end of fields -->\n"
)

// TestDocs checks that docs/reference/compose.md matches the field table. With -update it rewrites the page's
// tables.
func TestDocs(t *testing.T) {
	data, err := os.ReadFile(docsFile)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, ok := strings.Cut(string(data), docsBegin)
	got, after, ok2 := strings.Cut(rest, docsEnding)
	if !ok || !ok2 {
		t.Fatalf("%s has no place for the tables", docsFile)
	}
	want := renderFields()
	if *update {
		if err := os.WriteFile(docsFile, []byte(before+docsBegin+want+docsEnding+after), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("%s does not match the field table; run go test ./desired -run TestDocs -update (-want +got):\n%s", docsFile, diff)
	}
}

// renderFields formats the field table as Markdown, with one table per section. Fields that are
// honoured and have no note are listed in a sentence below their table.
func renderFields() string {
	var b strings.Builder
	for _, section := range fieldSections() {
		fmt.Fprintf(&b, "\n### %s\n\n| field | status | note |\n|---|---|---|\n", section.title)
		var plain []string
		for _, f := range section.fields {
			if strings.HasPrefix(f.path, "services.*.volumes.[].x-jaco-backup.") {
				continue // the same fields as on a volume
			}
			if f.verdict == honoured && !f.checkedOnly && f.note == "" {
				plain = append(plain, "`"+f.path+"`")
				continue
			}
			here := string(f.verdict)
			if f.checkedOnly {
				here = string(ignored)
			}
			if f.verdict == planned || f.verdict == notPlanned {
				here = "**refused**, " + here
			}
			fmt.Fprintf(&b, "| `%s` | %s | %s |\n", f.path, here, f.note)
		}
		if len(plain) > 0 {
			fmt.Fprintf(&b, "\nThese fields are also honoured:\n%s.\n", strings.Join(plain, ",\n"))
		}
	}
	b.WriteString("\n")
	return b.String()
}

// splitField splits "services.*.image" into "services.*" and "image".
func splitField(path string) (parent, last string) {
	if parent, last, isNested := strings.CutLast(path, "."); isNested {
		return parent, last
	}
	return "", path
}
