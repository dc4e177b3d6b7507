package stage

import (
	"maps"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// BusyBoxImage returns an image with Debian's BusyBox. It can run the deployment that "jaco bootstrap init" writes.
func BusyBoxImage(t *testing.T) rig.Image {
	busybox := rig.Tool(t, "busybox")
	files := rig.Must[map[string]string](t)(rig.SharedFiles(t.Context(), "/usr/bin/env"))
	libraries, _ := rig.SharedFiles(t.Context(), busybox) // it fails for the package busybox-static
	maps.Copy(files, libraries)
	for _, applet := range []string{"sh", "hostname", "httpd", "wget"} {
		files["/bin/"+applet] = busybox
	}
	return rig.Image{Ref: "busybox:1.37", Binary: "/usr/bin/env", Copies: files, Files: map[string]string{"/tmp/index.html": ""}}
}
