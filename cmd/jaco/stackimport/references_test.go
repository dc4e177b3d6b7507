package stackimport

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"filippo.io/age"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// stackSet is the result of importing the stacks in one folder.
type stackSet struct {
	*Result
	t   *testing.T
	dir string
}

// importStackSet commits the files, except for those named .env, and imports them. The host may be nil.
func importStackSet(t *testing.T, files map[string]string, host *Host) stackSet {
	t.Helper()
	sops, dir := rig.Tool(t, "sops"), rig.Must[string](t)(filepath.EvalSymlinks(t.TempDir()))
	recipient := rig.Must[*age.X25519Identity](t)(age.GenerateX25519Identity()).Recipient().String()
	folder := fstest.MapFS{".gitignore": {Data: []byte(".env\n")}}
	for name, content := range files {
		folder[name] = &fstest.MapFile{Data: []byte(content)}
	}
	if err := os.CopyFS(dir, folder); err != nil {
		t.Fatal(err)
	}
	commit := exec.CommandContext(t.Context(), "sh", "-ec", "git init -q; git add .; git -c user.name=a -c user.email=a@example.com commit -qm all")
	commit.Dir = dir
	rig.Must[[]byte](t)(commit.CombinedOutput())
	result := rig.Must[*Result](t)(Import(t.Context(), Options{
		Paths: []string{dir}, Host: host, Node: "node-1", Fleet: fstest.MapFS{TrustFile: {Data: []byte("version: 1\n")}},
		Getenv: func(string) (string, bool) { return "", false },
		Encrypt: func(ctx context.Context, _, _ string, plaintext []byte) ([]byte, error) {
			cmd := exec.CommandContext(ctx, sops, "--encrypt", "--age", recipient, "--input-type=json", "--output-type=dotenv", "/dev/stdin")
			cmd.Stdin = bytes.NewReader(plaintext)
			return cmd.Output()
		},
	}))
	return stackSet{result, t, dir}
}

// compile compiles an imported deployment.
func (s stackSet) compile(name string) *desired.Deployment {
	s.t.Helper()
	folder := fstest.MapFS{}
	for file, content := range s.Files {
		if inside, ok := strings.CutPrefix(file, "deployments/"+name+"/"); ok {
			folder[inside] = &fstest.MapFile{Data: content.Data, Mode: 0o644}
		}
	}
	d, err := desired.CompileWith(folder, name, "deployments/"+name, desired.Options{Ungated: true})
	if err != nil {
		s.t.Fatalf("%v; stacks: %+v", err, s.Stacks)
	}
	return d
}

// wantLeftOut checks that the stack in a folder is left out for the given reason.
func (s stackSet) wantLeftOut(folder, reason string) {
	s.t.Helper()
	for _, stack := range s.Stacks {
		if stack.Source == filepath.Join(s.dir, folder) && strings.Contains(strings.Join(stack.Problems, "\n"), reason) {
			return
		}
	}
	s.t.Errorf("%s is not left out with %q: %+v", folder, reason, s.Stacks)
}

// wantLosses checks that each text is a part of exactly one loss, and that there is no other loss about a name or a container.
func (s stackSet) wantLosses(texts ...string) {
	s.t.Helper()
	all := fmt.Sprint(s.Losses)
	for _, text := range texts {
		if strings.Count(all, text) != 1 {
			s.t.Errorf("want one loss with %q in %s; stacks: %+v", text, all, s.Stacks)
		}
	}
	if n := strings.Count(all, "has the name") + strings.Count(all, "the stopped"); n > len(texts) {
		s.t.Errorf("want only %q in %s", texts, all)
	}
}

const vpnStack = "services: {vpn: {image: vpn, container_name: vpn, ports: ['8081:80']}}"

func TestLeftOutStackKeepsTheContainersThatItNeeds(t *testing.T) {
	for setting, field := range map[string]string{
		"pid: 'container:vpn'":                                 "pid",
		"ipc: 'container:${UNSET:-vpn}'":                       "ipc",
		"volumes_from: ['container:vpn:ro']":                   "volumes_from",
		"external_links: ['vpn:gateway']":                      "external_links",
		"network_mode: 'container:vpn', env_file: missing.env": "uses the network of service vpn",
	} {
		t.Run(field, func(t *testing.T) {
			s := importStackSet(t, map[string]string{
				"vpn/compose.yaml": vpnStack, "app/compose.yaml": "services: {app: {image: app, " + setting + "}}", "other/compose.yaml": "services: {web: {image: web}}",
			}, nil)
			s.wantLeftOut("vpn", field)
			s.compile("other")
		})
	}
}

func TestContainerKeepsTheContainersThatItNeeds(t *testing.T) {
	linked := &container.NetworkSettings{Networks: map[string]*network.EndpointSettings{"edge": {Links: []string{"vpn:gateway"}}}}
	for want, inspect := range map[string]container.InspectResponse{
		"the network of": {HostConfig: &container.HostConfig{NetworkMode: "container:vpn"}},
		"pid":            {HostConfig: &container.HostConfig{PidMode: "container:vpn"}},
		"ipc":            {HostConfig: &container.HostConfig{IpcMode: "container:vpn"}},
		"volumes_from":   {HostConfig: &container.HostConfig{VolumesFrom: []string{"vpn:ro"}}},
		"in external":    {HostConfig: &container.HostConfig{Links: []string{"/vpn:/manual/gateway"}}},
		"external_links": {NetworkSettings: linked},
	} {
		t.Run(want, func(t *testing.T) {
			files := map[string]string{"vpn/compose.yaml": vpnStack}
			host := &Host{Containers: []Container{{Name: "manual", Running: true, Inspect: inspect}}}
			importStackSet(t, files, host).wantLeftOut("vpn", want)

			host.Containers[0].Running = false
			s := importStackSet(t, files, host)
			s.compile("vpn")
			s.wantLosses("the stopped container manual")
		})
	}
}

const onEdge = "\nnetworks: {default: {name: edge, external: true}}"

func TestLeftOutStackKeepsItsNetwork(t *testing.T) {
	s := importStackSet(t, map[string]string{
		"db/compose.yaml": "services: {db: {image: db}}" + onEdge, "app/compose.yaml": "services: {app: {image: app, cgroup: host}}" + onEdge,
	}, nil)
	if s.compile("db"); len(s.Networks) > 0 {
		t.Errorf("the cutover would replace %v, which the stack app still uses", s.Networks)
	}
}

func TestReplacedProxyLosesItsName(t *testing.T) {
	files := map[string]string{
		"proxy/compose.yaml": "services: {traefik: {image: 'traefik:v3', command: [--providers.docker, '--entrypoints.web.address=:80'], ports: ['80:80']}}" + onEdge,
		"site/compose.yaml": "services: {site: {image: site, expose: [80], environment: {LOGS: /var/log/traefik}, " +
			"labels: {homepage.group: traefik, traefik.http.routers.site.rule: 'Host(`site.example.com`)'}}}" + onEdge,
	}
	const always = "the proxy's name traefik no longer resolves"
	importStackSet(t, files, nil).wantLosses(always)

	files["tunnel/compose.yaml"] = "services: {tunnel: {image: tunnel, environment: {ORIGIN: 'http://traefik:80'}}}" + onEdge
	files["left/compose.yaml"] = "services: {probe: {image: probe, cgroup: host, command: [ping, proxy-traefik-1]}}" + onEdge
	files["apart/compose.yaml"] = "services: {apart: {image: apart, environment: {TITLE: traefik}}}"
	host := &Host{Containers: []Container{{Name: "manual", Running: true, Networks: []string{"edge"}, Labels: map[string]string{"check": "http://traefik/ping"}}}}
	importStackSet(t, files, host).wantLosses(always,
		"service tunnel of stack tunnel has the name traefik in variable ORIGIN",
		"service probe of stack left has the name proxy-traefik-1 in its command",
		"container manual has the name traefik in label check")
}

func TestOnlyLostNamesAreReported(t *testing.T) {
	importStackSet(t, map[string]string{
		"db/compose.yaml":  "services: {db: {image: db, container_name: postgres}}" + onEdge,
		"app/compose.yaml": "services: {app: {image: app, environment: {A: db, B: 'pg://me@postgres/app', C: 'db.edge:5432'}}}" + onEdge,
		"backup/compose.yaml": "services: {backup: {image: backup, command: 'docker exec postgres pg_dumpall', " +
			"volumes: ['/var/run/docker.sock:/var/run/docker.sock']}}",
	}, nil).wantLosses("has the name db.edge in variable C", "service backup of stack backup uses Docker and has the name postgres")
}

func TestDashboardTitleIsNoHostName(t *testing.T) {
	importStackSet(t, map[string]string{
		"db/compose.yaml":  "services: {db: {image: db, hostname: store}}" + onEdge,
		"app/compose.yaml": "services: {app: {image: app, labels: {homepage.name: Db.Edge}}}" + onEdge,
		"job/compose.yaml": "services: {job: {image: job, labels: {backup.host: db.edge}}}" + onEdge,
	}, nil).wantLosses("has the name db.edge in label backup.host")
}

func TestKeptProxyReachesTheDefaultBridge(t *testing.T) {
	files := map[string]string{"site/compose.yaml": "services: {site: {image: site, network_mode: bridge}}"}
	for image, want := range map[string]string{"traefik:v3": "bridge", "other": "default"} {
		host := &Host{Containers: []Container{{Name: "manual", Image: image, Running: true, Networks: []string{"bridge"}}}}
		if got := importStackSet(t, files, host).compile("site").Networks; len(got) != 1 || got[0].Name != want {
			t.Errorf("beside %s: got the networks %+v, want %s", image, got, want)
		}
	}
}
