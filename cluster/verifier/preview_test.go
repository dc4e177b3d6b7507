package verifier

import (
	"strings"
	"testing"
)

func TestInvalidPreviewIsClosed(t *testing.T) {
	const images, preview = "deployments/shop/env/staging/images.env", "shop--staging"
	for name, service := range map[string]string{"a missing file": "env_file: missing.env", "a privilege": "pid: host"} {
		t.Run(name, func(t *testing.T) {
			b, gained := environmentBench(t)
			b.claimWithTrees(gained)
			b.claimWithTrees(b.commit(b.mallory, map[string]string{"deployments/shop/env/staging/jaco.yaml": "preview: true\n", images: "JACO_PREVIEW=1-1\n"}))
			b.claimWithTrees(b.commit(b.mallory, map[string]string{"deployments/shop/env/staging/compose.yaml": "services: {web: {image: web, " + service + "}}\n"}))
			if a := b.View().Deployments[preview]; a.Invalid == nil || a.Desired.PreviewID() != "1-1" {
				t.Fatalf("before the close: %+v", a)
			}

			b.claimWithTrees(b.commit(b.mallory, map[string]string{images: "# free\n"}))
			check := func(n *bench) {
				t.Helper()
				a := n.View().Deployments[preview]
				if a.Invalid != nil || a.Previous != nil || len(a.Desired.Services) > 0 || !n.View().IsOfClosedPreview("jaco_shop--staging_.1-1_data") {
					t.Fatalf("after the close: %+v", a)
				}
				if notes := a.Desired.Ignored; len(notes) != 1 || !strings.Contains(notes[0].Message, "no preview can be opened") {
					t.Errorf("got the notes %v", notes)
				}
			}
			check(b)
			check(b.follower(t))
			b.open()
			b.verifyAll()
			check(b)
		})
	}
}
