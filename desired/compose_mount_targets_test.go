package desired

import (
	"fmt"
	"strings"
	"testing"
)

func TestMountsMergeByCleanedTarget(t *testing.T) {
	for name, test := range map[string]struct {
		fields   []string // one for each compose file
		want     string
		wasValid bool
	}{
		"slash in the first file": {fields: []string{"volumes: [aa:/data/]", "volumes: [{type: volume, source: bb, target: /data}]"}, want: "bb:/data"},
		"slash in the override":   {fields: []string{"volumes: [aa:/data]", "volumes: [bb://data/]"}, want: "bb:/data"},
		"three files":             {fields: []string{"volumes: [aa:/data/]", "volumes: [bb:/data]", "volumes: [cc:/data/]"}, want: "cc:/data"},
		"tmpfs":                   {fields: []string{"tmpfs: /tmp/", "tmpfs: [/tmp]"}, want: ":/tmp"},
		"default target":          {fields: []string{"configs: [x]", "configs: [{source: z, target: /x}]"}, want: ":/x"},
		"reset of another text":   {fields: []string{"volumes: [aa:/data/]", "volumes: [!reset aa:/data]"}, want: "aa:/data", wasValid: true},
	} {
		t.Run(name, func(t *testing.T) {
			texts := []string{"compose.yaml", service("") + "volumes: {aa: {}, bb: {}, cc: {}}\nconfigs: {x: {content: x}, z: {content: z}}\n"}
			listed := "compose.yaml"
			for i, field := range test.fields {
				file := fmt.Sprint(i, ".yaml")
				texts = append(texts, file, "services: {web: {"+field+"}}")
				listed += ", " + file
			}
			folder := files(append(texts, OverlayFile, "files: ["+listed+"]")...)
			d, err := CompileWith(folder, "shop", "deployments/shop", Options{Strict: true})
			if err != nil {
				t.Fatal(err)
			}
			web := d.Service("web")
			if m := web.Container.Mounts; len(m) != 1 || m[0].Volume+":"+m[0].Target != test.want {
				t.Errorf("got %+v, want %s", m, test.want)
			}
			old, err := CompileWith(folder, "shop", "deployments/shop", Options{Ungated: true, Legacy: true})
			if test.wasValid && (err != nil || old.Service("web").SpecHash != web.SpecHash) {
				t.Errorf("the earlier rules give another result: %v", err)
			}
			if !test.wasValid && !strings.Contains(fmt.Sprint(err), "already mounted") {
				t.Errorf("the earlier rules must refuse the files, as earlier releases do: %v", err)
			}
		})
	}
}
