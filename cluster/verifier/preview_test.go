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

const (
	prodFolder    = "deployments/shop/env/prod/"
	stagingFolder = "deployments/shop/env/staging/"
	withoutPort   = "services: {web: {image: web}}\n"
	withPort      = "services: {web: {image: web, ports: ['9000:80']}}\n"
)

// endpointFiles returns the files of an environment that publishes port 9000, has the given route, or has neither.
func endpointFiles(folder, endpoint string) map[string]string {
	files := map[string]string{folder + "compose.yaml": withoutPort, folder + "jaco.yaml": "routes: []\n"}
	if endpoint == "published" {
		files[folder+"compose.yaml"] = withPort
	} else if endpoint != "" {
		files[folder+"jaco.yaml"] = "routes: [{" + endpoint + ", service: web, port: 80}]\n"
	}
	if folder == stagingFolder {
		files[folder+"jaco.yaml"] += "preview: true\n"
		files[folder+"images.env"] = "JACO_PREVIEW=1-1\n"
	}
	return files
}

func TestProductionTakesEndpointsFromAPreview(t *testing.T) {
	cases := []struct{ preview, production string }{
		{"published", "published"},
		{"published", "listen: 9000/tcp"},
		{"listen: 9000/tcp", "published"},
		{"listen: 9000/tcp", "listen: 9000/tcp"},
		{"domain: a.shop.test", "domain: a.shop.test"},
		{"domain: a.shop.test", "domain: a.shop.test, path: /api"},
		{"domain: a.shop.test", "domain: '*.shop.test', tls: internal"},
	}
	if testing.Short() {
		cases = append(cases[:1], cases[len(cases)-1])
	}
	for _, c := range cases {
		t.Run(c.preview+" and "+c.production, func(t *testing.T) {
			b, gained := environmentBench(t)
			b.claimWithTrees(gained)
			check := func(n *bench, when string, runs bool) {
				t.Helper()
				view := n.View()
				if invalid := view.Deployments["shop"].Invalid; invalid != nil {
					t.Fatalf("%s: production is invalid: %s", when, invalid.Reason)
				}
				a := view.Deployments["shop--staging"]
				if (len(a.Desired.Services)+len(a.Desired.Routes) > 0) != runs || (a.Invalid == nil) != runs {
					t.Fatalf("%s: the preview has %d services, and the problem %+v", when, len(a.Desired.Services), a.Invalid)
				}
				if view.IsOfClosedPreview("jaco_shop--staging_.1-1_data") || !runs && a.Previous.NoReturn == "" {
					t.Fatalf("%s: the preview loses its data, or can be rolled back", when)
				}
			}
			b.claimWithTrees(b.commit(b.mallory, endpointFiles(stagingFolder, c.preview)))
			b.claimWithTrees(b.commit(b.alice, endpointFiles(prodFolder, "domain: other.test")))
			check(b, "without a conflict", true)

			b.claimWithTrees(b.commit(b.alice, endpointFiles(prodFolder, c.production)))
			check(b, "displaced", false)
			check(b.follower(t), "on a follower", false)
			b.open()
			b.verifyAll()
			check(b, "after a restart", false)
			b.claimWithTrees(b.commit(b.mallory, map[string]string{stagingFolder + ".env": "TAG=next\n"}))
			check(b, "after another build", false)

			b.claimWithTrees(b.commit(b.mallory, endpointFiles(stagingFolder, "domain: preview.test")))
			check(b, "with another domain", true)
		})
	}
}

func TestSharedPortWaitsForProduction(t *testing.T) {
	for _, overlay := range []string{"preview: true\n", "preview: false\n"} {
		b, gained := environmentBench(t)
		b.claimWithTrees(gained)
		b.claimWithTrees(b.commit(b.mallory, map[string]string{stagingFolder + "jaco.yaml": overlay, stagingFolder + "images.env": "JACO_PREVIEW=1-1\n"}))
		publishes := func(name string) bool { return len(hostPorts(b.View().Deployments[name].Desired)) > 0 }

		shared := b.commit(b.mallory, map[string]string{"deployments/shop/compose.yaml": withPort})
		b.claimWithTrees(shared)
		if publishes("shop--staging") || !strings.Contains(b.View().Deployments["shop--staging"].Invalid.Reason, "kept for deployment shop") {
			t.Fatalf("with %q, the port is not kept for production", overlay)
		}
		b.tag(b.alice, "approve/shop@prod/1", shared)
		b.claimWithTrees(shared)
		if !publishes("shop") || publishes("shop--staging") {
			t.Fatalf("with %q, production did not get the port: %+v", overlay, b.View().Deployments["shop"].Invalid)
		}

		b.claimWithTrees(b.commit(b.mallory, map[string]string{ // the remedy works while production waits
			"deployments/shop/compose.yaml": strings.Replace(withPort, "9000", "${PORT:-9000}", 1),
			stagingFolder + ".env":          "PORT=9001\n",
		}))
		if !publishes("shop--staging") {
			t.Errorf("with %q and its own port: %+v", overlay, b.View().Deployments["shop--staging"].Invalid)
		}
	}
}
