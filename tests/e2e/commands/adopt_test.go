package commands

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// exportedService holds the fields of an exported service that checkExport compares.
type exportedService struct {
	Image       string
	Environment []string
	Volumes     []struct{ Source, Target string }
}

// checkExport compares the exported files with the containers on the node.
func checkExport(f *fleet) {
	r := f.run(f.alice, "jaco bootstrap export ~/stacks")
	stacks := filepath.Join(f.alice.Home, "stacks")
	files, err := filepath.Glob(filepath.Join(stacks, "*/compose.yaml"))
	f.Check(err)
	var units []string
	for _, file := range files {
		units = append(units, filepath.Base(filepath.Dir(file)))
	}
	f.wantSame("the deployments", units, f.deployments, r)

	for key, c := range f.containers() {
		unit, name, _ := strings.Cut(key, "/")
		var project struct{ Services map[string]exportedService }
		f.Check(yaml.Unmarshal([]byte(f.readFile(filepath.Join(stacks, unit, "compose.yaml"))), &project))
		f.wantExported(filepath.Join(stacks, unit), project.Services[name], c)
	}

	if script := f.readFile(filepath.Join(stacks, "leave.sh")); !strings.Contains(script, " proxy true\n") {
		f.t.Error("leave.sh must create proxy as an internal network, as in the approved cluster.yaml")
	}
}

func (f *fleet) wantExported(folder string, s exportedService, c container) {
	f.t.Helper()
	for _, name := range variables {
		if value := c.variable(name); value != "" && !slices.Contains(s.Environment, name+"="+value) {
			f.t.Errorf("%s has the variables %q, but the container has %s=%s", folder, s.Environment, name, value)
		}
	}
	if version := c.variable("VERSION"); !strings.Contains(s.Image, "/web:"+version) {
		f.t.Errorf("%s has the image %s, but the container runs version %s", folder, s.Image, version)
	}
	sources := map[string]string{}
	for _, v := range s.Volumes {
		sources[v.Target] = v.Source
	}
	if sources["/data"] != c.volume() {
		f.t.Errorf("%s mounts the volume %q, but the container mounts %q", folder, sources["/data"], c.volume())
	}
	const secret = "/run/secrets/token"
	if want, err := os.ReadFile(c.path(secret)); err == nil && f.readFile(filepath.Join(folder, sources[secret])) != string(want) {
		f.t.Errorf("%s does not have the container's secret", folder)
	}
}

const wikiCompose = `services:
  web:
    image: IMAGE:1
    deploy: {update_config: {monitor: 10ms}}
    environment: {MESSAGE: wiki}
    secrets: [token]
    volumes: ["pages:/data"]
secrets:
  token: {file: token.txt}
volumes:
  pages: {}
`

// wiki is the deployment that checkImport adds.
const wiki = "wiki"

// checkImport imports a further Compose project, and runs its cutover. The cutover waits until the node has
// accepted the whole branch, so alice must first revert the stranger's commit.
func checkImport(f *fleet) {
	f.alice.Write(map[string]string{"srv/wiki/compose.yaml": f.compose(wikiCompose), "srv/wiki/token.txt": "the wiki's token"})
	f.alice.Run("cd ~/srv/wiki && docker compose up -d")
	r := f.try(f.alice, "jaco bootstrap import")
	if r.code != 0 {
		f.t.Fatal(r)
	}
	f.pushPolicy()
	if f.kind.hasStranger {
		revertStranger(f)
		// In one commit with the import, the removed folder would count as a possible move of unapproved files.
		f.alice.Run("git commit -q -S -m Revert -- cluster.yaml deployments/shop deployments/" + miner)
		defer pushAsStranger(f)
	}
	before := f.containers()
	head := f.commit()
	for _, p := range f.approvers[1:] {
		f.pushTag(p, "approve/wiki", head)
	}
	f.Push()
	f.run(f.alice, fmt.Sprintf("timeout %.0f sh cutover.sh || { jaco status plan; jaco status sync; exit 1; }", waitTimeout.Seconds()))
	f.settle()

	c := f.containers()[wiki+"/web"]
	if c.volume() != "wiki_pages" || c.variable("MESSAGE") != wiki || f.readFile(c.path("/run/secrets/token")) != "the wiki's token" {
		f.t.Errorf("the wiki does not run with its volume, variable and secret: %+v\n%s", c, r)
	}
	f.wantSame("the started services", []string{wiki + "/web"}, f.replacedSince(before), r)
}
