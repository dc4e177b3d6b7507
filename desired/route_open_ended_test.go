package desired

import "testing"

func TestOpenEndedRoutePath(t *testing.T) {
	for fields, refused := range map[string]string{
		`path: "/admin*"`: "", `path: "/a/b*"`: "", `path: "/*"`: "path", `path: "/a*/b"`: "path", `path: "/a**"`: "path", `path: "/a*/"`: "path",
		`path: "/a*", strip_path: true`: "strip_path",
	} {
		if got := refusedRouteField("{domain: a.example.com, service: web, port: 80, " + fields + "}"); got != refused {
			t.Errorf("%s: the refused field is %q, want %q", fields, got, refused)
		}
	}
}
