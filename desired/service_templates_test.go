package desired

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

var secondTask = Task{Deployment: "shop", ID: "k5vq2mdx7aaa", Slot: 2, Node: "node-3", Architecture: "aarch64"}

// expandValue compiles a service with one variable, and returns the variable's value in secondTask
// and the notes on it.
func expandValue(t *testing.T, text string) (string, []Note) {
	t.Helper()
	d, err := Compile(files(".env", "TEAM=sales", "compose.yaml",
		fmt.Sprintf("services: {web: {image: nginx, environment: {V: %q}, deploy: {labels: {team: $TEAM, x-y: [1], bad: '${NONE:?}'}}}}", strings.ReplaceAll(text, "$", "$$"))),
		"shop", "deployments/shop")
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	s := d.Service("web")
	_, environment, err := s.Expand(secondTask)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	if s.Container.Environment["V"] != text {
		t.Errorf("%s: the spec has %q, want the text as written", text, s.Container.Environment["V"])
	}
	return environment["V"], slices.DeleteFunc(d.Ignored, func(n Note) bool { return n.Field != "services.web.environment.V" })
}

func TestTemplatesAreExpanded(t *testing.T) {
	for text, want := range map[string]string{
		"http://{{.Task.Slot}}.etcd:2380":                        "http://2.etcd:2380",
		"{{ .Task.ID }} {{- .Task.Name }}":                       "k5vq2mdx7aaashop_web.2.k5vq2mdx7aaa",
		"{{.Service.Name}} {{len .Service.ID}}":                  "shop_web 25",
		"{{.Node.ID}} {{.Node.Hostname}}":                        "node-3 node-3",
		"{{.Node.Platform.OS}}/{{.Node.Platform.Architecture}}":  "linux/aarch64",
		"{{.Service.Labels.team}}":                               "sales",
		`{{index .Service.Labels "com.docker.stack.namespace"}}`: "shop",
		`{{if eq .Task.Slot "1"}}primary{{else}}standby{{end}}`:  "standby",
		`{{if eq .Task.Slot "1"}}primary{{end}}`:                 "",
		`{{printf "n%02s" .Task.Slot}} {{slice .Task.ID 0 4}}`:   "n02 k5vq",
		`{{join "-" .Node.Hostname .Task.Slot}}`:                 "node-3-2",
		`{{"{{.Task.Slot}}"}}`:                                   "{{.Task.Slot}}",
		// Text for other programs.
		"{{.Other}}":                  "{{.Other}}",
		"{{.Other.Node}} {{ .Tasks}}": "{{.Other.Node}} {{ .Tasks}}",
		`{{"quoted"}} {{ unclosed`:    `{{"quoted"}} {{ unclosed`,
	} {
		if got, notes := expandValue(t, text); got != want || len(notes) > 0 {
			t.Errorf("%s = %q with notes %v, want %q and no note", text, got, notes, want)
		}
	}
}

func TestUnsupportedTemplatesAreNoted(t *testing.T) {
	for _, text := range []string{
		"{{.Task.Slot}} {{.Other}}",
		"{{.Task.Number}}",
		"{{.Task.Slot",
		"{{.Service.Labels.missing}}",
		`{{if eq .Task.Slot "2"}}{{.Other}}{{end}}`,
		"{{.Service.Name | upper}}",
		"{{range 1000000000000}}{{end}}{{.Task.Slot}}",
		`{{define "a"}}{{template "a"}}{{end}}{{.Task.Slot}}`,
		`{{$a := .Task.Slot}}{{$a}}`,
		`{{printf "%999999s" .Task.Slot}}`,
		`{{printf "%s %s" .Task.Slot}}`,
		strings.Repeat("{{.Service.Labels}}", 200),
	} {
		if got, notes := expandValue(t, text); got != text || len(notes) != 1 {
			t.Errorf("%s = %q with notes %v, want the text as written and one note", text, got, notes)
		}
	}
}

func TestTemplatesInHostnameAndEnvFile(t *testing.T) {
	d, err := Compile(files("app.env", "ID={{.Task.Slot}}\n", "compose.yaml", `
services:
  peer: {image: nginx, hostname: "peer-{{.Task.Slot}}", env_file: app.env}
  agent: {image: nginx, hostname: agent-host, env_file: app.env, deploy: {mode: global}}
  plain: {image: nginx, hostname: plain-host}
`), "shop", "deployments/shop")
	if err != nil {
		t.Fatal(err)
	}
	for service, want := range map[string]string{
		"peer":  "peer-2 2 [shop_peer.2.k5vq2mdx7aaa peer-2]",
		"agent": "agent-host node-3 [shop_agent.node-3.k5vq2mdx7aaa]",
		"plain": "plain-host  []",
	} {
		s := d.Service(service)
		hostname, environment, err := s.Expand(secondTask)
		if got := fmt.Sprintf("%s %s %s", hostname, environment["ID"], s.TaskNames(secondTask)); err != nil || got != want {
			t.Errorf("%s: %q, %v; want %q", service, got, err, want)
		}
	}
	if _, _, err := d.Service("peer").Expand(Task{Slot: MaxReplicas + 1}); err == nil {
		t.Error("a slot that no service can have was expanded")
	}
}

func TestTemplatesInMountsAreRefused(t *testing.T) {
	for field, text := range map[string]string{
		"services.web.volumes[0]":        "services: {web: {image: nginx, volumes: ['/srv/{{.Task.Slot}}:/data']}}",
		"services.web.volumes[1]":        "services: {web: {image: nginx, volumes: [/tmp, './data-{{.Task.Slot}}:/data']}}",
		"services.web.volumes[0].target": "services: {web: {image: nginx, volumes: [{type: volume, source: vol, target: '/{{.Task.Slot}}'}]}}\nvolumes: {vol: }",
		"services.web.tmpfs":             "services: {web: {image: nginx, tmpfs: '/{{.Task.ID}}'}}",
		"volumes.vol.name":               "services: {web: {image: nginx, volumes: ['vol:/data']}}\nvolumes: {vol: {name: 'data-{{.Task.Slot}}'}}",
		"volumes.vol.driver_opts.device": "services: {web: {image: nginx, volumes: ['vol:/data']}}\nvolumes: {vol: {driver_opts: {device: ':/{{.Node.ID}}'}}}",
	} {
		t.Run(field, func(t *testing.T) {
			options := Options{Privileges: []string{"bind:/srv/**", "volume-driver:local"}}
			_, err := CompileWith(files("compose.yaml", text), "shop", "deployments/shop", options)
			wantProblem(t, err, field+": refused", "contains a template")
			if _, err := CompileWith(files("compose.yaml", text), "shop", "deployments/shop", Options{Ungated: true}); err != nil && field != "volumes.vol.name" {
				t.Errorf("a revision that was accepted earlier no longer compiles: %v", err)
			}
		})
	}
}

func TestTemplatesInOtherFieldsAreNoted(t *testing.T) {
	d, err := compose(`
services:
  web:
    image: nginx
    command: [serve, "--id={{.Task.Slot}}", "--format={{.Other}}"]
    logging: {options: {tag: "{{.Name}}"}}
    volumes: [vol:/data]
volumes: {vol: {labels: {slot: "{{.Task.Slot}}"}}}
`)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, n := range d.Ignored {
		got = append(got, n.Field)
	}
	if want := []string{"services.web.command[1]", "volumes.vol.labels.slot"}; !slices.Equal(got, want) {
		t.Errorf("notes = %v, want notes on %v", d.Ignored, want)
	}
}
