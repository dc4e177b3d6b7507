package desired

import (
	"maps"
	"testing"
)

func TestRelabelOptions(t *testing.T) {
	d, err := CompileWith(files("app.conf", "x", "compose.yaml", `
services:
  web:
    image: nginx
    volumes:
      - ./app.conf:/app.conf:ro,z
      - /srv/media:/media/:Z
      - /srv/plain:/plain
      - ./data:/data:Z
      - /etc/localtime:/etc/localtime:ro,Z
      - {type: bind, source: /srv/disk, target: /disk, bind: {selinux: z, create_host_path: false}}
`), "shop", "deployments/shop", Options{Ungated: true})
	if err != nil {
		t.Fatal(err)
	}
	if got, want := d.Service("web").Relabel, map[string]string{"/app.conf": "z", "/media": "Z"}; !maps.Equal(got, want) {
		t.Errorf("Relabel = %v, want %v", got, want)
	}
}
