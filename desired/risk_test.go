package desired

import (
	"strings"
	"testing"
	"testing/fstest"
)

// compileRisky compiles a service web, whose repository has a folder and some files.
func compileRisky(t *testing.T, name, service, volume string) *Deployment {
	t.Helper()
	compose := "services: {web: {image: web, " + service + "}}\nvolumes: {data: {" + volume + "}}"
	files := fstest.MapFS{
		"compose.yaml":     {Data: []byte(compose)},
		"config/app.yaml":  {Data: []byte("title: Home")},
		"nginx.conf":       {Data: []byte("events {}")},
		"acme.json":        {Data: []byte("{}\n")},
		"app.sqlite3":      {Data: []byte("SQLite format 3")},
		"uploads/.gitkeep": {},
	}
	d, err := CompileWith(files, name, "deployments/"+name, Options{Ungated: true})
	if err != nil {
		t.Fatal(err)
	}
	return d
}

const twoReplicas = "deploy: {replicas: 2}, volumes: [data:/data]"

func TestDataRisks(t *testing.T) {
	const lost, separate = "is lost when it is replaced", "gets its own copy of volume"
	for _, test := range []struct{ service, volume, want string }{
		{service: "volumes: [./config:/config]", want: lost},
		{service: "volumes: [./acme.json:/acme.json]", want: lost},
		{service: "volumes: [./app.sqlite3:/app.sqlite3]", want: lost},
		{service: "volumes: [./config:/config], x-jaco-leave-data: [/other]", want: lost},
		{service: "volumes: [./config:/config], x-jaco-leave-data: [/config]"},
		{service: "volumes: [./config:/config:ro]"},
		{service: "volumes: [./nginx.conf:/nginx.conf]"},
		{service: "volumes: [./uploads:/uploads]"},
		{service: twoReplicas, want: separate},
		{service: twoReplicas, volume: "external: true", want: separate},
		{service: "deploy: {replicas: 2}, volumes: [./uploads:/uploads]", want: separate},
		{service: twoReplicas, volume: "x-jaco-shared: true"},
		{service: twoReplicas, volume: "x-jaco-shared: false"},
		{service: twoReplicas, volume: `driver_opts: {type: nfs, device: ":/export"}`},
		{service: twoReplicas + `, hostname: "db-{{.Task.Slot}}"`},
		{service: "deploy: {replicas: 2}, volumes: [data:/data:ro, /unnamed]"},
		{service: "deploy: {mode: global}, volumes: [data:/data]"},
	} {
		next := map[string]*Deployment{"shop": compileRisky(t, "shop", test.service, test.volume)}
		got := Conflicts(nil, next, Terms{RefusesRisks: true})["shop"]
		if got.AreRisks() != (test.want != "") || !strings.Contains(got.Error(), test.want) {
			t.Errorf("%s, %s: got %q, want %q", test.service, test.volume, got, test.want)
		}
	}
}

func TestOnlyAddedRisksAreRefused(t *testing.T) {
	running := compileRisky(t, "shop", twoReplicas, "")
	staging := compileRisky(t, "shop-staging", twoReplicas, "")
	staging.Folder = "shop"
	renamed := Terms{Renamed: map[string]string{"store": "shop"}, Gone: map[string]*Deployment{"shop": running}}
	for name, test := range map[string]struct {
		next    *Deployment
		terms   Terms
		refused int
	}{
		"more replicas":     {next: compileRisky(t, "shop", "deploy: {replicas: 3}, volumes: [data:/data]", "")},
		"a new environment": {next: staging},
		"a renamed folder":  {next: compileRisky(t, "store", twoReplicas, ""), terms: renamed},
		"a copied folder":   {next: compileRisky(t, "store", twoReplicas, ""), refused: 1},
		"a second risk": {
			next: compileRisky(t, "shop", "deploy: {replicas: 2}, volumes: [data:/data, ./config:/config]", ""), refused: 1,
		},
	} {
		test.terms.RefusesRisks = true
		active := map[string]*Deployment{"shop": running}
		if test.terms.Gone != nil {
			active = nil
		}
		got := Conflicts(active, map[string]*Deployment{test.next.Name: test.next}, test.terms)[test.next.Name]
		if len(got) != test.refused {
			t.Errorf("%s: got %q, want %d problems", name, got, test.refused)
		}
	}
}

func TestDatabaseIsNeverShared(t *testing.T) {
	d := compileRisky(t, "shop", "deploy: {replicas: 2}, volumes: [data:/var/lib/postgresql/data]", "")
	for _, choice := range d.Risks[0].Choices {
		if choice.IsDefault || choice.Edit == (ShareVolume{"data", true}) {
			t.Errorf("the choice %q would start two servers on one copy, or select separate copies", choice)
		}
	}
}

func TestHiddenDataIsRefusedWithoutChoices(t *testing.T) {
	running := compileRisky(t, "shop", "volumes: [./uploads:/uploads]", "")
	next, err := Compile(fstest.MapFS{
		"compose.yaml":     {Data: []byte("services: {web: {image: web, volumes: [./uploads:/uploads]}}")},
		"uploads/logo.png": {Data: []byte("logo")},
	}, "shop", "deployments/shop")
	if err != nil {
		t.Fatal(err)
	}
	got := Conflicts(map[string]*Deployment{"shop": running}, map[string]*Deployment{"shop": next}, Terms{RefusesRisks: true})
	if problems := got["shop"]; len(problems) != 1 || problems[0].IsRisk {
		t.Errorf("got %q", problems)
	}
}
