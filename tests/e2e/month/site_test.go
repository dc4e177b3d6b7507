package month

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// deployment is a folder in the repository's deployments, or one of the folder's environments.
type deployment struct {
	m           *month
	name        string // the name in JSON and labels, such as shop or shop--staging
	environment string // "" if the folder has no env/
}

func (d *deployment) folder() string {
	folder, _, _ := strings.Cut(d.name, "--")
	return folder
}

// qualifiedName returns the name for commands and tags, such as shop@prod.
func (d *deployment) qualifiedName() string { return signing.QualifiedName(d.folder(), d.environment) }

// site is a deployment whose service web runs one replica of the application, at the domain NAME.test.
type site struct {
	deployment
	committed release // the release in the repository
	expected  release // the release that clients must get
}

// release holds the image tag and the setting that clients can see.
type release struct{ build, message string }

// page is the application's front page.
type page struct {
	release
	host, process string
}

// request sends one request from the LAN through a node, and returns the body. Any status but 200 is an
// error. It is safe for concurrent use.
func (s *site) request(ctx context.Context, through *rig.Node, method, path string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, method, "http://"+through.Address.String()+path, nil)
	if err != nil {
		return "", err
	}
	request.Host = s.name + ".test"
	client := http.Client{Timeout: waitTimeout / 2, Transport: &http.Transport{DisableKeepAlives: true, DialContext: s.m.Rig.LAN.NetNS.DialContext}}
	response, err := client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s %s%s through %s: %s: %.200q", method, request.Host, path, through.Name, response.Status, body)
	}
	return string(body), err
}

// mustRequest sends one request through a running node, and fails the test on an error.
func (s *site) mustRequest(method, path string) string {
	s.m.t.Helper()
	return rig.Must[string](s.m.t)(s.request(s.m.t.Context(), s.m.Any().Node, method, path))
}

// readPage requests the front page once through each running node. It returns an error unless all nodes
// serve the expected release.
func (s *site) readPage(ctx context.Context) (p page, err error) {
	for _, through := range s.m.Running() {
		body, err := s.request(ctx, through.Node, http.MethodGet, "/")
		if err != nil {
			return p, err
		}
		if _, err := fmt.Sscan(body, &p.build, &p.message, &p.host, &p.process); err != nil || p.release != s.expected {
			return p, fmt.Errorf("%s serves %q for %s, want %v", through.Name(), strings.TrimSpace(body), s.name, s.expected)
		}
	}
	return p, nil
}

// checkServed fails the test unless every running node serves the expected release at the first attempt.
func (s *site) checkServed() page {
	s.m.t.Helper()
	p, err := s.readPage(s.m.t.Context())
	if err != nil {
		s.m.t.Fatalf("%v\n%s", err, s.m.Snapshot(25))
	}
	return p
}

// waitUntilServed waits until every running node serves the expected release.
func (s *site) waitUntilServed() {
	s.m.t.Helper()
	s.waitForRestart(page{})
}

// waitForRestart is like waitUntilServed, but the page must come from another process than before.
func (s *site) waitForRestart(before page) (p page) {
	s.m.t.Helper()
	rig.Eventually(s.m.t, waitTimeout, fmt.Sprintf("a new process of %s to serve %v", s.name, s.expected), func(ctx context.Context) (bool, string) {
		var err error
		p, err = s.readPage(ctx)
		return err == nil && p.process != before.process, fmt.Sprint(p, err)
	}, s.m)
	return p
}

// waitForStatus waits until the deployment meets a condition in the status of every running node.
func (d *deployment) waitForStatus(desc string, cond func(*status.Deployment) bool) {
	d.m.t.Helper()
	d.m.Eventually(waitTimeout, d.name+" "+desc, func(st *status.Status) (bool, string) {
		found := stage.Deployment(st, d.name)
		return found != nil && cond(found), stage.Summary(st)
	})
}

// waitUntilHealthy waits until every running node reports the site as Synced and Healthy. Only served requests end the
// state failing-requests, and only the shop has a customer, so a site in that state gets visits. Each visit must succeed.
func (s *site) waitUntilHealthy() {
	s.m.t.Helper()
	s.waitForStatus("to be Synced and Healthy", func(d *status.Deployment) bool {
		if s != s.m.shop && d.Code == status.CodeFailingRequests && d.Outcome.State == status.OutcomeDeployed {
			s.checkServed()
		}
		return stage.Whole(d)
	})
}

// node returns the node that runs the site's replica.
func (s *site) node() stage.Member {
	s.m.t.Helper()
	node, _ := s.m.RunningContainer(s.name, "web")
	return s.m.Named(node.Name)
}
