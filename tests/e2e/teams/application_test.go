package teams

import (
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// The registry's only login.
const (
	registryUser     = "acme"
	registryPassword = "a-password-of-the-registry"
)

// firstVersion is the tag of the images from before the pipeline.
const firstVersion = "1.4.2"

// service is a service of the application. It has its own image.
type service struct {
	name       string
	path       string // of its route
	image      string // without a tag
	dockerfile string
	variable   string // holds the image's tag
}

// application is the shop's source repository, and the registry with its images.
type application struct {
	cluster  *stage.Cluster
	registry *rig.Registry
	repo     *rig.Repo
	services []service

	events       int
	pullRequests int
	clock        time.Time // the time of the last event
}

func newApplication(c *stage.Cluster, twoImages bool) *application {
	a := &application{cluster: c, registry: rig.StartRegistry(c.T, &c.Rig.LAN.Space)}
	c.Check(a.registry.Protect(c.T.Context(), registryUser, registryPassword))
	a.services = []service{
		{name: "web", path: "/", image: a.registry.Name("acme/shop"), dockerfile: "Dockerfile", variable: "WEB_TAG"},
		{name: "api", path: "/api", image: a.registry.Name("acme/shop-api"), dockerfile: "api.Dockerfile", variable: "API_TAG"},
	}
	if !twoImages {
		a.services = a.services[:1]
	}
	origin := filepath.Join(c.Rig.Dir, "shop.git")
	c.Check(c.Git.InitBare(c.T.Context(), origin))
	a.repo = rig.Must[*rig.Repo](c.T)(c.Git.Clone(c.T.Context(), origin, ""))
	// act and gitlab-ci-local read the project's name from this URL, and do not connect to it.
	rig.Must[string](c.T)(a.repo.Git(c.T.Context(), "remote", "set-url", "origin", "https://git.example.com/acme/shop.git"))
	return a
}

// commit commits Dockerfiles whose images serve the version, and returns the commit.
func (a *application) commit(version string) string {
	t := a.cluster.T
	t.Helper()
	files := map[string]string{}
	for _, s := range a.services {
		files[s.dockerfile] = fmt.Sprintf("FROM %s:1\nENV VERSION=%s-%s\n", stage.Image, s.name, version)
		if strings.HasPrefix(version, "broken") {
			files[s.dockerfile] += "ENV MESSAGE_FILE=/missing\n"
		}
	}
	return rig.Must[string](t)(a.repo.CommitFiles(t.Context(), files, rig.CommitOptions{Message: "Version " + version}))
}

// composeFile returns the compose file from before the pipeline. The lines of web are added to that service.
func (a *application) composeFile(web string) string {
	var text strings.Builder
	text.WriteString("services:\n")
	for i, s := range a.services {
		fmt.Fprintf(&text, "  %s:\n    image: %s:%s\n", s.name, s.image, firstVersion)
		text.WriteString("    environment:\n      MESSAGE: hello\n")
		if i == 0 {
			text.WriteString(web)
		}
		text.WriteString("    restart: always\n    deploy: {update_config: {monitor: 1s}}\n")
	}
	return text.String()
}

// routes returns the section routes of jaco.yaml.
func (a *application) routes() string {
	text := "routes:\n"
	for _, s := range a.services {
		text += fmt.Sprintf("  - {domain: %s, path: %s, service: %s, port: 8080, tls: off}\n", productionDomain, s.path, s.name)
	}
	return text
}

// eventKind is the reason for a run of the pipeline.
type eventKind string

const (
	opened eventKind = "opened" // a pull request
	closed eventKind = "closed" // a pull request
	pushed eventKind = "pushed" // the default branch
)

// event is an event of the application's repository.
type event struct {
	kind        eventKind
	id          int
	attempt     int // above 1 for a rerun
	time        time.Time
	actor       string
	pullRequest int
	commit      string
	version     string // served by the commit's images
}

// newEvent returns an event that is at least a second later than the last event, because forges report whole seconds.
func (a *application) newEvent(kind eventKind) event {
	a.events++
	a.clock = a.clock.Add(time.Second)
	if now := time.Now().UTC().Truncate(time.Second); now.After(a.clock) {
		a.clock = now
	}
	return event{kind: kind, id: a.events, attempt: 1, time: a.clock, actor: "alice"}
}

// open opens a pull request with a new version.
func (a *application) open() event {
	a.pullRequests++
	e := a.newEvent(opened)
	e.pullRequest = a.pullRequests
	e.version = fmt.Sprint("proposed", e.id)
	e.commit = a.commit(e.version)
	return e
}

// close closes the pull request that an event has opened.
func (a *application) close(opening event) event {
	e := a.newEvent(closed)
	e.actor = opening.actor
	e.pullRequest = opening.pullRequest
	e.commit = opening.commit
	return e
}

// merge puts a new version on the default branch.
func (a *application) merge() event { return a.mergeVersion("merged") }

// mergeBroken is like merge, but the version responds to every request with status 500.
func (a *application) mergeBroken() event { return a.mergeVersion("broken") }

func (a *application) mergeVersion(prefix string) event {
	e := a.newEvent(pushed)
	e.version = fmt.Sprint(prefix, e.id)
	e.commit = a.commit(e.version)
	return e
}
