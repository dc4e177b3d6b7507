package desired

import (
	"slices"
	"testing"
	"testing/fstest"
)

func TestExpose(t *testing.T) {
	compile := func(fields string) *Deployment {
		d, err := Compile(fstest.MapFS{"compose.yaml": {Data: []byte("services: {web: {image: web, " + fields + "}}")}}, "shop", "deployments/shop")
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	hash := compile("").Services[0].SpecHash
	d := compile(`expose: [8080, "80", "53/UDP", "9000-9002/tcp", 80/tcp, 8080, 9001]`)
	want := []PortRange{{80, 80, "tcp"}, {8080, 8080, "tcp"}, {9000, 9002, "tcp"}, {53, 53, "udp"}}
	if s := d.Services[0]; !slices.Equal(s.Expose, want) || s.SpecHash != hash || len(d.Ignored) > 0 {
		t.Errorf("the ports are %v, the notes %v, and the hash is %s, want %s", s.Expose, d.Ignored, s.SpecHash, hash)
	}
	// Released versions accepted any value.
	for _, value := range []string{
		"[http]", "[0]", "[70000]", "[90-80]", `["80:80"]`, "[80/icmp]", "[true]", "[null]", "[1.5]", "[[80]]", "[{a: b}]", `["${PORT:?}"]`, "80", "{a: b}",
	} {
		d := compile("expose: " + value)
		if s := d.Services[0]; len(s.Expose) > 0 || len(d.Ignored) != 1 {
			t.Errorf("%s: the ports are %v, and the notes %v", value, s.Expose, d.Ignored)
		}
	}
}
