package desired

import (
	"io/fs"
	"reflect"
	"strings"
	"testing"
	"testing/fstest"
)

func TestServiceImages(t *testing.T) {
	digest := "@sha256:" + strings.Repeat("a", 64)
	files := fstest.MapFS{
		"compose.yaml": {Data: []byte(`
services:
  web: {image: "web:${WEB_TAG}", x-jaco-update: {tag: manual}}
  db: {image: "db:${DB_TAG}", deploy: {replicas: 0}}
  debug: {image: debug, profiles: [debug]}
  off: {image: "off", scale: 0}
  worker: {image: worker}
jobs:
  cleanup: {image: cleanup, triggers: {manual: true}}
`)},
		".env":                {Data: []byte("DB_TAG=1\n")},
		"images.env":          {Data: []byte("WEB_TAG=1\n")},
		"env/prod/.env":       {Data: []byte("DB_TAG=2\n")},
		"env/prod/images.env": {Data: []byte("WEB_TAG=2" + digest + "\n")},
		"env/prod/jaco.yaml":  {Data: []byte("services: [{name: db, replicas: 2}, {name: worker, replicas: 0}]\n")},
	}
	want := []ServiceImage{
		{"cleanup", "cleanup", true}, {"db", "db:2", false}, {"off", "off", true}, {"web", "web:2" + digest, false}, {"worker", "worker", true},
	}
	got, err := ServiceImages(files, "shop", "deployments/shop", "prod")
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("got %v, %v, want %v", got, err, want)
	}

	d, err := CompileWith(files, "shop", "deployments/shop", Options{Environment: "prod"})
	if err != nil {
		t.Fatal(err)
	}
	var compiled []ServiceImage
	for i := range d.Services {
		s := &d.Services[i]
		compiled = append(compiled, ServiceImage{s.Name, s.Container.Image, s.Triggered() || s.Replicas == 0})
	}
	if !reflect.DeepEqual(compiled, want) {
		t.Errorf("the compiled deployment has %v, want %v", compiled, want)
	}

	// A field that only a later version knows must not change the result.
	files["compose.yaml"].Data = []byte(strings.Replace(string(files["compose.yaml"].Data), "{image: worker}", "{image: worker, future: 1, x-jaco-future: 1}", 1))
	if got, err := ServiceImages(files, "shop", "deployments/shop", "prod"); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("with unknown fields: got %v, %v, want %v", got, err, want)
	}
}

// openedFiles records the paths that are opened.
type openedFiles struct {
	files fs.FS
	names map[string]bool
}

func (o openedFiles) Open(name string) (fs.File, error) {
	o.names[name] = true
	return o.files.Open(name)
}

func TestServiceImagesIgnoresOtherFiles(t *testing.T) {
	files := openedFiles{names: map[string]bool{}, files: fstest.MapFS{
		"compose.yaml":      {Data: []byte(`services: {web: {image: "web:1", volumes: ["./dump.sql:/dump.sql"]}}`)},
		"dump.sql":          {Data: make([]byte, MaxFileBytes+1)},
		"env/prod/dump.sql": {Data: make([]byte, MaxFileBytes+1)},
	}}
	got, err := ServiceImages(files, "shop", "deployments/shop", "prod")
	if err != nil || !reflect.DeepEqual(got, []ServiceImage{{"web", "web:1", false}}) {
		t.Errorf("got %v, %v", got, err)
	}
	if files.names["dump.sql"] || files.names["env/prod/dump.sql"] {
		t.Errorf("opened %v", files.names)
	}
}
