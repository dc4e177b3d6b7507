package desired

import (
	"fmt"
	"strings"
	"testing"
)

func TestImageVariableNotes(t *testing.T) {
	const (
		digest = "@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
		bot    = ", x-jaco-update: {tag: digest}"
		manual = ", x-jaco-update: {tag: manual}"
	)
	tests := map[string]struct {
		migrate, web string // the image field and the fields after it
		tags         string // images.env
		overlay      string
		images       string
		note         string // "" means no notes
	}{
		"no service opts in": {migrate: "tools:1", web: `"app:${TAG:-v1}"`, tags: "TAG=v2", images: "tools:1 app:v1",
			note: "compose.yaml:3: services.web.image: does not take TAG from images.env, which sets only the tags of services with x-jaco-update; add `x-jaco-update: {tag: manual}`"},
		"quoted value": {migrate: "tools:1", web: `"app:${TAG:-v1}"`, tags: `export TAG="v2"`, images: "tools:1 app:v1", note: "services.web.image: does not take TAG"},
		"one service opts in": {migrate: `"app:${TAG:-v1}"`, web: `"app:${TAG:-v1}"` + bot, tags: "TAG=v2", images: "app:v1 app:v2",
			note: "compose.yaml:2: services.migrate.image: does not take TAG"},
		"before the first update": {migrate: `"app:${TAG:-v1}"`, web: `"app:${TAG:-v1}"` + bot, images: "app:v1 app:v1", note: "services.migrate.image: does not take TAG"},
		"part of a tag": {migrate: `"app:${TAG:-v1}-tools"`, web: `"app:${TAG:-v1}"` + bot, tags: "TAG=v2", images: "app:v1-tools app:v2",
			note: "write the image as NAME:${TAG}"},
		"part of a name": {migrate: "tools:1", web: `"${NAME:-app}:${TAG}"` + manual, tags: "TAG=v2\nNAME=other", images: "tools:1 app:v2",
			note: "services.web.image: does not take NAME"},
		"unused variable": {migrate: "tools:1", web: `"app:${TAG:-v1}"` + manual, tags: "# from CI\nTGA=v2", images: "tools:1 app:v1", note: "images.env:2: : TGA is ignored"},
		"both opt in":     {migrate: `"app:${TAG}"` + manual, web: `"app:${TAG}"` + bot, tags: "TAG=v2" + digest, images: "app:v2" + digest + " app:v2" + digest},
		"shared tag":      {migrate: `"tools:${TAG}"` + manual, web: `"app:${TAG}"` + manual, tags: "TAG=v2", images: "tools:v2 app:v2"},
		"shared digest": {migrate: `"tools:${TAG}"` + manual, web: `"app:${TAG}"` + manual, tags: "TAG=v2" + digest, images: "tools:v2" + digest + " app:v2" + digest,
			note: "services.web.image: services migrate and web share TAG, but use different images (tools:v2 and app:v2)"},
		"different defaults": {migrate: `"app:${TAG:-worker}"` + bot, web: `"app:${TAG:-latest}"` + bot, images: "app:worker app:latest", note: "(app:worker and app:latest)"},
		"used as .env":       {migrate: "tools:1", web: `"app:${TAG}"`, tags: "TAG=v2", overlay: "environment: images.env", images: "tools:1 app:v2"},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			files := map[string]string{"compose.yaml": fmt.Sprintf("services:\n  migrate: {image: %s}\n  web: {image: %s}\n", test.migrate, test.web)}
			for file, text := range map[string]string{ImagesFile: test.tags, OverlayFile: test.overlay} {
				if text != "" {
					files[file] = text
				}
			}
			d, err := Compile(updateFolder(files), "shop", "deployments/shop")
			if err != nil {
				t.Fatal(err)
			}
			if got := d.Services[0].Container.Image + " " + d.Services[1].Container.Image; got != test.images {
				t.Errorf("the images are %s, want %s", got, test.images)
			}
			var notes []string
			for _, n := range d.Ignored {
				notes = append(notes, fmt.Sprintf("%s:%d: %s: %s", n.File, n.Line, n.Field, n.Message))
			}
			if test.note == "" && len(notes) > 0 || test.note != "" && (len(notes) != 1 || !strings.Contains(notes[0], test.note)) {
				t.Errorf("the notes are %q, want %q", notes, test.note)
			}
		})
	}
}

// A signer of images.env must not be able to make a deployment invalid unless a service has opted
// in, or to fill the status with notes.
func TestUnusedImageVariablesAreBounded(t *testing.T) {
	var tags strings.Builder
	for i := range 2 * maxNotes {
		fmt.Fprintf(&tags, "TAG_%d=../?\n\xff\n", i)
	}
	d, err := Compile(updateFolder(map[string]string{"compose.yaml": "services: {web: {image: app:1}}", ImagesFile: tags.String()}), "shop", "deployments/shop")
	if err != nil {
		t.Fatal(err)
	}
	if len(d.Ignored) != maxUnusedVariables {
		t.Errorf("%d notes, want %d", len(d.Ignored), maxUnusedVariables)
	}
}

func TestMigrationThatStaysBehindIsAWarning(t *testing.T) {
	const compose = "services:\n  migrate: {image: 'app:${TAG:-v1}'}\n  web: {image: 'app:${TAG:-v1}', x-jaco-update: {tag: set}}\n"
	d, err := Compile(updateFolder(map[string]string{"compose.yaml": compose}), "shop", "deployments/shop")
	if err != nil {
		t.Fatal(err)
	}
	if len(d.Ignored) != 1 || !d.Ignored[0].Warning {
		t.Errorf("the notes are %+v, want one warning", d.Ignored)
	}
}
