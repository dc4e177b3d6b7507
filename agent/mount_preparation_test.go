package agent

import (
	"reflect"
	"testing"
	"testing/fstest"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/desired"
)

func TestDataFolders(t *testing.T) {
	d, err := desired.Compile(fstest.MapFS{"compose.yaml": {Data: []byte(`
services:
  app: {image: app, volumes: ["./data:/data", "./kept:/kept", "folder-named:/named"]}
  reader: {image: app, user: "1", volumes: ["./data:/data:ro", "./other:/other"]}
  writer: {image: app, user: "2", volumes: ["./data:/data"]}
volumes: {folder-named: , folder-kept: {x-jaco-prune: false}}
`)}}, "shop", "deployments/shop")
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]engine.DataFolder{"folder-data": {OtherUsers: []string{"2"}}, "folder-kept": {}}
	if got := dataFolders(d, d.Service("app")); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
