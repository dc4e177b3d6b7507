package scaffold

import (
	"regexp"
	"strconv"
)

// The example deployment's name and folder.
const (
	exampleName   = "hello"
	exampleFolder = "deployments/" + exampleName
)

const exampleCompose = `# An example from jaco bootstrap init. Each folder below deployments/ is one compose project.
services:
  web:
    image: busybox:1.37
    init: true
    command:
      - sh
      - -c
      - echo "$$MESSAGE from $$(hostname)" > /tmp/index.html && exec httpd -f -p 8080 -h /tmp
    environment:
      MESSAGE: Hello
    x-jaco-healthcheck:
      path: /
      port: 8080
      interval: 5s
    deploy:
      replicas: 1
`

// exampleCanary is appended to exampleCompose if the example has a route.
const exampleCanary = "    x-jaco-canary: 30s # rolls back an update that returns more errors than the old version\n"

// plainDomain matches a domain that needs no quotes in YAML.
var plainDomain = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9.-]*$`)

// exampleFiles returns the files of a small web server, by path. If domain is empty, the server has
// no route.
func exampleFiles(domain string) map[string][]byte {
	files := map[string][]byte{exampleFolder + "/compose.yaml": []byte(exampleCompose)}
	if domain == "" {
		return files
	}
	if !plainDomain.MatchString(domain) {
		domain = strconv.Quote(domain)
	}
	files[exampleFolder+"/compose.yaml"] = []byte(exampleCompose + exampleCanary)
	files[exampleFolder+"/jaco.yaml"] = []byte("routes:\n  - domain: " + domain + "\n    service: web\n    port: 8080\n")
	return files
}
