package forge

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

const guide = "docs/deploy/pipeline.md"

// shopFile takes the name of the image. The job seed appends a line to a named volume, and web appends its build to that volume and to
// the image's unnamed volume. A build with FAULT exits at once.
const shopFile = `x-image: &image
  image: "%s:${WEB_TAG:-1}"
  x-jaco-update: {tag: set}
  entrypoint: [/bin/sh, -c]
  volumes: ["data:/data"]
services:
  seed:
    <<: *image
    command: ['[ -e /data/rows ] || echo seed > /data/rows']
  web:
    <<: *image
    command: ['[ -z "$$FAULT" ] && echo $$BUILD >> /data/rows && echo $$BUILD >> /unnamed/rows && exec httpd -f -p 8080 -h /']
    init: true
    depends_on: {seed: {condition: service_completed_successfully}}
    deploy: {update_config: {monitor: 1s}}
volumes:
  data: {}
`

// shop is an application that is deployed as the guide describes.
type shop struct {
	*stage.Cluster
	t      *testing.T
	alice  *stage.Shell // also runs the pipeline's commands
	fleet  string       // the URL of the fleet repository
	builds int          // also numbers the runs of the pipeline
}

// newShop deploys the shop, and follows the section "Set up the fleet".
func newShop(t *testing.T, c *stage.Cluster) *shop {
	rig.Tool(t, "jq")
	s := &shop{Cluster: c, t: t, alice: c.NewShell(t, c.Member(0), c.Alice, c.Repo), fleet: c.RepositoryURL()}
	s.alice.Write(map[string]string{"token": string(c.Credential())})
	rig.Must[string](t)(c.Member(0).Node.Engine.Build(t.Context(), stage.BusyBoxImage(t)))
	s.build()
	s.Commit(map[string]string{
		stage.Path("shop"):           fmt.Sprintf(shopFile, c.Registry.Name("shop")),
		"deployments/shop/jaco.yaml": "routes: [{domain: shop.example.com, service: web, port: 8080, tls: off}]\n",
	})
	s.alice.Run("git push -q && jaco status shop --wait")
	for _, command := range stage.SectionCommands(t, guide, "Set up the fleet") {
		s.follow(command)
		s.alice.Run("jaco status --wait")
	}
	return s
}

// follow runs a command, and the commands that it prints. The shell is on a node, so it needs no token.
func (s *shop) follow(command string) {
	for _, printed := range stage.StepCommands(s.alice.Run(stage.WithYes(command))) {
		if !strings.HasPrefix(printed, "jaco bootstrap token ") {
			s.follow(printed)
		}
	}
}

// build pushes the next image with additional variables, and returns its tag.
func (s *shop) build(variables ...string) string {
	s.t.Helper()
	s.builds++
	tag, engine := fmt.Sprint(s.builds), s.Member(0).Node.Engine
	config := map[string]any{"Env": append(variables, "BUILD="+tag), "Volumes": map[string]struct{}{"/unnamed": {}}}
	s.Check(engine.Derive(s.t.Context(), stage.BusyBoxImage(s.t).Ref, "shop:"+tag, config))
	rig.Must[string](s.t)(s.Registry.Push(s.t.Context(), engine.Docker, "shop:"+tag))
	return tag
}

// script returns the commands of a section of the guide, for a pull request and the newest build.
func (s *shop) script(section string, pullRequest int) string {
	const credentials = `export JACO_SIGNING_KEY="$(cat ~/preview-bot)" JACO_GIT_TOKEN="$(cat ~/token)"`
	variables := fmt.Sprintf("set -e; FLEET=%s PR=%d TAG=%d ORDER=%[3]d", s.fleet, pullRequest, s.builds)
	return strings.Join(append([]string{variables, credentials}, stage.SectionCommands(s.t, guide, section)...), "\n")
}

// preview deploys the newest build as the preview of a pull request, and returns its address.
func (s *shop) preview(pullRequest int) (url string) {
	s.t.Helper()
	lines := strings.Fields(s.alice.Run(s.script("Preview a pull request", pullRequest)))
	return lines[len(lines)-1]
}

func (s *shop) closePreview(pullRequest int) {
	s.t.Helper()
	s.alice.Run(s.script("Close a preview", pullRequest))
}

// get requests a URL through the first node. It returns the words of the response, or its status if that is not 200.
func (s *shop) get(url string) string {
	s.t.Helper()
	request := rig.Must[*http.Request](s.t)(http.NewRequestWithContext(s.t.Context(), http.MethodGet, url, nil))
	request.Host, request.URL.Host = request.URL.Host, s.Member(0).Node.Address.String()
	client := s.Rig.LAN.NetNS.HTTPClient()
	client.Timeout = settleTime
	response := rig.Must[*http.Response](s.t)(client.Do(request))
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return response.Status
	}
	return strings.Join(strings.Fields(string(rig.Must[[]byte](s.t)(io.ReadAll(response.Body)))), " ")
}

// wantRows checks the named volume behind an address. It must have been seeded, and then used by exactly the given builds.
func (s *shop) wantRows(url string, builds ...string) {
	s.t.Helper()
	if got, want := s.get(url+"/data/rows"), "seed "+strings.Join(builds, " "); got != want {
		s.t.Fatalf("%s has the rows %q, want %q\n%s", url, got, want, s.Snapshot(25))
	}
}
