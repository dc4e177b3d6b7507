package desired

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

const (
	previewCompose = `services:
  web: {image: "web:${TAG}", x-jaco-update: {tag: set}, volumes: ["data:/data"]}
  db: {image: db}
volumes: {data: {x-jaco-backup: {schedule: "0 3 * * *"}}}
`
	previewOverlay = "preview: true\nroutes:\n  - {domain: www.pr1.test, service: web, port: 80}\n  - {domain: api.pr1.test, service: web, port: 80}\n"
)

func previewFolder(more ...string) fstest.MapFS {
	return files(append([]string{"compose.yaml", previewCompose, "env/pr1/jaco.yaml", previewOverlay}, more...)...)
}

func TestPreviewIsEmptyWhileFree(t *testing.T) {
	for name, folder := range map[string]fstest.MapFS{
		"without a file":     previewFolder(),
		"with a shared line": previewFolder("images.env", "JACO_PREVIEW=1-1\nTAG=1\n"),
	} {
		d := mustCompileIn(t, folder, "shop--pr1", "pr1")
		if len(d.Services)+len(d.Volumes)+len(d.Networks)+len(d.Routes) > 0 || *d.Preview != (Preview{URL: "https://www.pr1.test"}) {
			t.Errorf("%s: %+v, preview %+v", name, d, d.Preview)
		}
		if len(d.WhenOpen.Routes) != 2 || len(d.WhenOpen.Services) != 2 {
			t.Errorf("%s: the open preview would be %+v", name, d.WhenOpen)
		}
		if err := d.Gate(Options{ImagesPinned: true}); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestEachPreviewHasItsOwnVolumesAndContainers(t *testing.T) {
	compile := func(images string) *Deployment {
		return mustCompileIn(t, previewFolder("env/pr1/images.env", images), "shop--pr1", "pr1")
	}
	first, update, next := compile("JACO_PREVIEW=1-1\nTAG=a\n"), compile("JACO_PREVIEW=1-1\nTAG=b\n"), compile("JACO_PREVIEW=2-3\nTAG=a\n")
	if v := first.Volumes[0]; v.Engine != update.Volumes[0].Engine || v.Engine == next.Volumes[0].Engine || !v.Prune || v.Backup != nil {
		t.Errorf("the volumes are %+v, %+v and %+v", v, update.Volumes[0], next.Volumes[0])
	}
	if db := first.Service("db").SpecHash; db != update.Service("db").SpecHash || db == next.Service("db").SpecHash {
		t.Error("the database must be replaced for another pull request, but not for another build")
	}
	if deployment, id := PreviewOfVolume(next.Volumes[0].Engine); deployment != "shop--pr1" || id != "2-3" || len(first.Ignored) > 0 {
		t.Errorf("%s belongs to preview %q of %q; notes: %v", next.Volumes[0].Engine, id, deployment, first.Ignored)
	}
	for _, name := range []string{"jaco_shop_data", "jaco_shop_1-1_data", "jaco_shop_data.1-1_x", "jaco_shop_.x_data", "shop_.1-1_data"} {
		if _, id := PreviewOfVolume(name); id != "" {
			t.Errorf("%s belongs to preview %s", name, id)
		}
	}
}

func TestPreviewVariableHasNoEffectElsewhere(t *testing.T) {
	plain := mustCompileIn(t, previewFolder("env/prod/images.env", "TAG=1\n"), "shop", "prod")
	marked := mustCompileIn(t, previewFolder("env/prod/images.env", "TAG=1\nJACO_PREVIEW=1-1\n", "images.env", "JACO_PREVIEW=2-2\n"), "shop", "prod")
	if marked.Preview != nil || marked.Volumes[0].Engine != "" || marked.Service("web").SpecHash != plain.Service("web").SpecHash {
		t.Errorf("the variable has changed production: %+v", marked)
	}
}

func TestPreviewRefusals(t *testing.T) {
	with := func(override string) []string {
		return []string{"env/pr1/jaco.yaml", previewOverlay + "files: [compose.yaml, o.yaml]\n", "env/pr1/o.yaml", override}
	}
	secret := sealedFile(t, "good/dotenv/db.sops.env")
	for want, more := range map[string][]string{
		"env/pr1/db.sops.env with `jaco":    with("services: {db: {env_file: db.sops.env}}"),
		"all environments share this file":  {"jaco.yaml", "preview: true\n"},
		"must hold the numbers":             {"env/pr1/images.env", "JACO_PREVIEW=1-1_x\nTAG=1\n"},
		"privilege privileged":              with("services: {db: {privileged: true}}"),
		"privilege bind:/srv":               with("services: {db: {volumes: ['/srv:/srv:ro']}}"),
		"privilege network:backend":         with("networks: {default: {external: true, name: backend}}"),
		"volumes.data.name: refused":        with("volumes: {data: {name: jaco_shop_data}}"),
		"volumes.data.x-jaco-from: refused": with("volumes: {data: {x-jaco-from: none}}"),
		"x-jaco-restore: refused":           with("volumes: {data: {x-jaco-restore: latest}}"),
		"would decrypt the shared file":     append(with("services: {db: {env_file: db.sops.env}}"), "db.sops.env", secret),
	} {
		options := Options{Environment: "pr1", Ungated: true, Strict: true}
		if _, err := CompileWith(previewFolder(more...), "shop--pr1", "deployments/shop", options); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	if _, err := CompileWith(previewFolder(), "shop", "deployments/shop", Options{Environment: "pr1"}); err == nil || !strings.Contains(err.Error(), "first environment") {
		t.Errorf("as the first environment: %v", err)
	}
	d := mustCompileIn(t, previewFolder(append(with("services: {db: {env_file: db.sops.env}}"), "env/pr1/db.sops.env", secret)...), "shop--pr1", "pr1")
	for want, options := range map[string]Options{
		"":                                {Privileges: []string{PrivilegeEnvSecrets}},
		"needs the privilege env-secrets": {},
		"grants it the privilege metrics": {Privileges: []string{PrivilegeEnvSecrets, "metrics"}},
	} {
		if err := d.Gate(options); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("with %+v: got %v, want %q", options, err, want)
		}
	}
}

func TestReachAndSchedules(t *testing.T) {
	compile := func(overlay string) (*Deployment, error) {
		folder := files(
			"compose.yaml", "services: {web: {image: web}}\njobs: {mail: {image: mail, triggers: {schedule: [{cron: '0 3 * * *'}]}}}",
			"env/pr1/images.env", "JACO_PREVIEW=1-1",
			"env/pr1/jaco.yaml", overlay)
		return CompileWith(folder, "shop--pr1", "deployments/shop", Options{Environment: "pr1"})
	}
	plain, err := compile("preview: true")
	if err != nil {
		t.Fatal(err)
	}
	for overlay, want := range map[string]string{
		"preview: {reach: []}":                               "false 2[preview.reach: unlimited → []]",
		"preview: {reach: [10.1.2.3, ingress, 10.0.0.0/24]}": "→ [10.0.0.0/24, 10.1.2.3/32, ingress]",
		"preview: true\nschedules: false":                    "true 1[schedules: true → false]",
		"preview: true\nschedules: true":                     "false 0",
		"preview: true\nschedules: never":                    "must be true or false",
		"preview: {}":                                        "reach is missing",
		"preview: {reach: [ingress, lan]}":                   `reach[1]: "lan" is neither`,
		"preview: {reach: ['fd00::/8']}":                     "only IPv4",
	} {
		d, err := compile(overlay)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(d.NoSchedules, len(Diff(plain, d)))
			for _, change := range Diff(plain, d) {
				got += fmt.Sprint(change.Values(plain, d))
			}
		}
		if !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", overlay, got, want)
		}
	}
}

func TestSharedPorts(t *testing.T) {
	folder := files(
		"compose.yaml", `services: {web: {image: web, ports: ["9000:80", "${A:-9001}:81", "${B}:82", "${C}:83", {published: 9004, target: 84}, "85"]}}`,
		".env", "B=9002\nC=9003\n",
		"env/staging/.env", "C=9103\n",
		"env/staging/jaco.yaml", "files: [compose.yaml, o.yaml]",
		"env/staging/o.yaml", `services: {web: {ports: ["9106:86"]}}`)
	got := mustCompileIn(t, folder, "shop--staging", "staging").SharedPorts
	if want := []uint16{9000, 9001, 9002, 9004}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
