package composeedit

import (
	"strings"
	"testing"
)

func TestVolumeEditHasEffectInEveryLayout(t *testing.T) {
	const restore = `{backup: "2026-01-02T03:04"}`
	for name, c := range map[string]struct {
		had  string
		edit VolumeEdit
		want string
	}{
		"restore":       {"{name: old, external: true}", VolumeEdit{Set: map[string]string{"x-jaco-restore": restore}, Remove: []string{"external", "name"}}, restore},
		"restore again": {`{x-jaco-restore: {backup: "2025-01-01T00:00", from: other}}`, VolumeEdit{Set: map[string]string{"x-jaco-restore": restore}}, restore},
		"older data":    {"{x-jaco-restore: " + restore + "}", VolumeEdit{Set: map[string]string{"x-jaco-restore": "none"}}, "x-jaco-restore: none"},
		"other copy":    {"{x-jaco-node: a}", VolumeEdit{Set: map[string]string{"x-jaco-home": "123"}, Remove: []string{"x-jaco-node"}}, `x-jaco-home: "123"`},
		"move":          {"{x-jaco-home: a}", VolumeEdit{Set: map[string]string{"x-jaco-node": "b"}, Remove: []string{"x-jaco-home"}}, "x-jaco-node: b"},
		"host path":     {"{}", VolumeEdit{Set: map[string]string{"x-jaco-from": "/srv/my db"}}, "x-jaco-from: /srv/my db"},
		"default name":  {"{name: old}", VolumeEdit{Remove: []string{"name"}}, "data:"},
	} {
		compose := "services:\n  db: {image: db:1, volumes: ['data:/data']}\nvolumes:\n  data: " + c.had + "\n"
		for file, extra := range map[string]Files{
			"compose.yaml":           {},
			"compose.jaco.yaml":      {"jaco.yaml": []byte("files: [compose.yaml, compose.jaco.yaml]\n"), "compose.jaco.yaml": []byte("volumes:\n  data: {}\n")},
			"env/prod/override.yaml": {"env/prod/.env": nil},
		} {
			e := c.edit
			e.Deployment, e.Prefix, e.Volume, extra["compose.yaml"] = "shop", "deployments/shop", "data", []byte(compose)
			if strings.HasPrefix(file, "env/") {
				e.Environment = "prod"
			}
			got, err := e.Apply(extra)
			if err != nil || !strings.Contains(string(got[file]), c.want) || (file == "compose.yaml") == (string(got["compose.yaml"]) == compose) {
				t.Errorf("%s in %s: error %v, files %s", name, file, err, got)
			}
		}
	}
}

// An older import wrote an overlay with !override, and only compose.yaml may have x-jaco-from.
func TestVolumeEditTakesOverDespiteAnOverlay(t *testing.T) {
	files := Files{
		"jaco.yaml":         []byte("files: [compose.yaml, compose.jaco.yaml]\n"),
		"compose.yaml":      []byte("services:\n  db: {image: db:1, volumes: ['data:/data']}\nvolumes:\n  data:\n    driver: dead\n    labels: {dead: x}\n"),
		"compose.jaco.yaml": []byte("volumes:\n  data: !override\n    name: old\n    labels: {a: b} # mine\n"),
	}
	e := VolumeEdit{Deployment: "shop", Prefix: "deployments/shop", Volume: "data", Set: map[string]string{"x-jaco-from": "shop/db"}, Remove: []string{"name"}}
	got, err := e.Apply(files)
	want := "volumes:\n  data:\n    labels: !override {a: b} # mine\n    driver: !reset null\n"
	if err != nil || string(got["compose.jaco.yaml"]) != want || string(got["compose.yaml"]) != string(files["compose.yaml"])+"    x-jaco-from: shop/db\n" {
		t.Fatalf("error %v, files %s", err, got)
	}
	e.Set, e.Remove = nil, []string{"x-jaco-from"}
	if got, err = e.Apply(got); err != nil || string(got["compose.yaml"]) != string(files["compose.yaml"]) {
		t.Errorf("after the removal: error %v, files %s", err, got)
	}
}
