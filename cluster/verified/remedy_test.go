package verified

import (
	"testing"
	"testing/fstest"

	"github.com/jaco-sh/jaco/desired"
)

func TestRemedyNamesTheFileThatWins(t *testing.T) {
	const base = "services: {db: {image: db, volumes: [data:/data]}}\nvolumes: {data: {x-jaco-home: n1}}\n"
	for name, c := range map[string]struct{ override, want string }{
		"not overridden": {"services: {db: {image: db2}}\n", "under volumes.data in deployments/shop/compose.yaml, and remove its x-jaco-home"},
		"merged":         {"volumes: {data: {labels: {a: b}}}\n", "and `x-jaco-home: !reset null` under volumes.data in deployments/shop/more.yaml"},
		"replaced":       {"volumes: {data: !override {x-jaco-home: n2}}\n", "under volumes.data in deployments/shop/more.yaml, and remove its x-jaco-home"},
	} {
		d, err := desired.Compile(fstest.MapFS{
			"compose.yaml": {Data: []byte(base)}, "more.yaml": {Data: []byte(c.override)}, "jaco.yaml": {Data: []byte("files: [compose.yaml, more.yaml]\n")},
		}, "shop", "deployments/shop")
		if err != nil {
			t.Fatal(err)
		}
		got := Remedy{Purpose: "restore"}.Edit(d, "data", []Setting{{KeyRestore, "latest"}}, []string{KeyHome}).String()
		if want := "to restore, write `x-jaco-restore: latest` " + c.want; got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}

// Only the main compose file may have x-jaco-from, so the line must not go into the overlay of an import.
func TestRemedyMovesATakeOverOutOfAnOverlay(t *testing.T) {
	const services = "services: {db: {image: db, volumes: [data:/data]}}\n"
	files := fstest.MapFS{
		"compose.yaml": {Data: []byte(services + "volumes: {data: {}}\n")}, "jaco.yaml": {Data: []byte("files: [compose.yaml, more.yaml]\n")},
		"more.yaml": {Data: []byte("volumes: {data: !override {x-jaco-home: n1}}\n")},
	}
	d, err := desired.Compile(files, "shop", "deployments/shop")
	if err != nil {
		t.Fatal(err)
	}
	r := Remedy{Purpose: "continue"}.Edit(d, "data", []Setting{{KeyFrom, "shop/old"}}, []string{KeyHome})
	want := "to continue, write `x-jaco-from: shop/old` under volumes.data in deployments/shop/compose.yaml " +
		"(first move volumes.data there from deployments/shop/more.yaml, which may not have x-jaco-from), and remove its x-jaco-home"
	if r.String() != want {
		t.Errorf("got %q, want %q", r, want)
	}
	files["compose.yaml"].Data, files["more.yaml"].Data = []byte(services+"volumes: {data: {x-jaco-from: shop/old}}\n"), []byte("volumes: {}\n")
	if d, err = desired.Compile(files, "shop", "deployments/shop"); err != nil || d.Volume("data").From != "shop/old" {
		t.Errorf("the remedy has no effect: %v", err)
	}
}
