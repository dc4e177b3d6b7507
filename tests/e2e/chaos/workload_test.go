package chaos

import (
	"fmt"
	"time"

	"github.com/jaco-sh/jaco/tests/e2e/chaos/observer"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

const (
	storeImage = "jaco-chaos/store:1"
	// rollInterval is the time between two commits while a fault is active.
	rollInterval = 20 * time.Second
)

const storeCompose = `services:
  store:
    image: ` + storeImage + `
    pull_policy: never
    volumes: ["data:/data"]
volumes:
  data: {x-jaco-node: ` + storeName + `}
`

// workloadFiles returns the files of the first commit. The services are in separate deployments, so
// that the store stays Healthy during a rollout of the web service.
func workloadFiles(pagerURL string) map[string]string {
	files := map[string]string{
		"cluster.yaml":             "sync: {interval: 5s}\n" + pagerChannel(pagerURL),
		stage.Path(observer.Web):   webCompose(0),
		stage.Path(observer.Store): storeCompose,
	}
	for _, name := range []string{observer.Web, observer.Store} {
		files["deployments/"+name+"/jaco.yaml"] = fmt.Sprintf("routes:\n  - {domain: %s, service: %s, port: 8080, tls: \"off\"}\n", observer.Domain(name), name)
	}
	return files
}

func webCompose(release int) string {
	return stage.Compose(stage.Service{
		Name: observer.Web, Tag: "1", Replicas: observer.WebReplicas, Monitor: 300 * time.Millisecond,
		Env: map[string]string{"MESSAGE": observer.WebMessage(release)},
	})
}

// push pushes a signed commit.
func (c *cluster) push(files map[string]string) {
	c.head = c.Commit(files)
	c.Push()
	c.rolledAt = time.Now()
	c.observer.Log(fmt.Sprintf("pushed release %d as %.7s", c.release, c.head))
}

// roll pushes the next release of the web service.
func (c *cluster) roll() {
	c.release++
	c.push(map[string]string{stage.Path(observer.Web): webCompose(c.release)})
}

// rollIfDue rolls the web service every rollInterval. It waits while the service is Healthy but not
// served, because a rollout would change its health before observer.UnservedPeriod has passed.
func (c *cluster) rollIfDue() {
	if time.Since(c.rolledAt) >= rollInterval && !c.observer.Suspects(observer.Web) {
		c.roll()
	}
}
