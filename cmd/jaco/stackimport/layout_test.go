package stackimport

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/desired"
)

func (s stackSet) wantUnchanged(deployment string, files map[string]string, names ...string) {
	s.t.Helper()
	for _, name := range names {
		if got := string(s.Files["deployments/"+deployment+"/"+name].Data); got != files[name] {
			s.t.Errorf("%s is not copied unchanged: %q; stacks: %+v", name, got, s.Stacks)
		}
	}
}

func wantText(t *testing.T, subject, got, want string) {
	t.Helper()
	if !strings.Contains(got, want) {
		t.Errorf("%s: got %s, want %s", subject, got, want)
	}
}

func TestSharedBaseFiles(t *testing.T) {
	const app = "services:\n  app:\n    image: app:${TAG}\n    environment: [DB_PASSWORD]\n    volumes: ['./app.conf:/app.conf:ro', './data:/data']\n"
	for name, test := range map[string]struct{ fields, env, shared, want string }{
		"extends": {
			fields: "    extends: {file: ../shared/file, service: base}\n", want: "FROM:base",
			shared: "services: {base: {environment: {FROM: base}, env_file: ../.env, volumes: ['./file:/base:ro']}}",
		},
		"include":      {fields: "include: [../shared/file]\n", shared: "services: {db: {image: 'db:${TAG}'}}", want: "db:7"},
		"COMPOSE_FILE": {env: "COMPOSE_FILE=compose.yaml:../shared/file\n", shared: "services: {app: {environment: {FROM: base}}}", want: "FROM:base"},
		"config":       {fields: "    configs: [motd]\nconfigs: {motd: {file: ../shared/file}}\n", shared: "hello", want: "/motd"},
		"label file":   {fields: "    label_file: ../shared/file\n", shared: "team=blue", want: "team:blue"},
	} {
		t.Run(name, func(t *testing.T) {
			files := map[string]string{
				"app/compose.yaml": app + test.fields, "app/.env": test.env + "TAG=7\nDB_PASSWORD=" + password, "app/app.conf": "own", "app/data/.env": "",
				"shared/file": test.shared, ".env": "TAG=8",
			}
			s := importStackSet(t, files, nil)
			s.wantUnchanged("app", files, "app/compose.yaml", "app/app.conf", "shared/file")
			d := s.compile("app")
			got := fmt.Sprintf("%+v", d.Services)
			for _, want := range []string{test.want, "Image:app:7", s.dir + "/app/data", "DB_PASSWORD"} {
				wantText(t, "the services", got, want)
			}
			if strings.Contains(got, password) || s.Stacks[0].Source != s.dir+"/app" {
				t.Errorf("the password is in plaintext, or the source is wrong: %+v", s.Stacks)
			}
		})
	}
}

func TestStacksThatShareAVPN(t *testing.T) {
	files := map[string]string{
		"vpn/compose.yaml": "services:\n  vpn: {image: 'vpn:${TAG}', ports: ['8081:80'], environment: [VPN_PASSWORD], volumes: ['data:/data', './conf:/conf:ro']}\n" +
			"volumes: {data: {}}\n",
		"app/compose.yaml": "services:\n  app: {image: 'app:${TAG}', network_mode: 'container:vpn-vpn-1', environment: [APP_PASSWORD], volumes: ['data:/data/:ro', './conf:/conf:ro']}\n" +
			"  db: {image: 'db:${DB_TAG:-1}', profiles: [db], networks: {default: {aliases: [store]}}}\nvolumes: {data: {}}\n",
		"chain/compose.yaml": "services: {chain: {image: chain, network_mode: 'container:app-app-1'}}",
		"vpn/.env":           "TAG=1\nDB_TAG=9\nVPN_PASSWORD=" + password, "app/.env": "TAG=2\nCOMPOSE_PROFILES=db\nAPP_PASSWORD=" + password,
		"vpn/conf": "of vpn", "app/conf": "of app",
	}
	s := importStackSet(t, files, &Host{Volumes: map[string]bool{"vpn_data": true, "app_data": true}})
	d := s.compile("vpn")
	s.wantUnchanged("vpn", files, "vpn/compose.yaml", "app/compose.yaml", "vpn/conf", "app/conf")
	wantText(t, "replaces", fmt.Sprint(d.ReplacedProjects()), "[vpn app chain]")
	if len(s.Stacks) != 3 || slices.ContainsFunc(s.Stacks, func(stack Stack) bool { return stack.Deployment != "vpn" }) {
		t.Errorf("want three stacks in the deployment vpn: %+v", s.Stacks)
	}
	describe := func(c *desired.Container) string {
		text := fmt.Sprint(c.Image, " ", c.Isolation.Network, " ", c.Networks)
		for _, m := range c.Mounts {
			if i := slices.IndexFunc(d.Volumes, func(v desired.Volume) bool { return v.Name == m.Volume }); i >= 0 {
				text += fmt.Sprint(" ", d.Volumes[i].Engine, ":", m.ReadOnly)
			}
		}
		return text
	}
	for service, want := range map[string]string{
		"vpn": "vpn:1  [{vpn-default [vpn-vpn-1]}] vpn_data:false", "app": "app:2 service:vpn [] app_data:true", "db": "db:1  [{app-default [store]}]", "chain": "chain service:vpn []",
	} {
		if got := describe(&d.Service(service).Container); got != want {
			t.Errorf("%s: got %q, want %q", service, got, want)
		}
	}
}

func TestStacksThatCannotShareADeployment(t *testing.T) {
	const joins = "services:\n  app: {image: app, network_mode: 'container:vpn'"
	for reason, test := range map[string]struct{ app, env string }{
		"two of them have a service web":    {app: joins + "}\n  web: {image: web}"},
		"values for the variable PASSWORD":  {app: joins + ", environment: [PASSWORD]}", env: "PASSWORD=other"},
		"profile would start service debug": {app: joins + "}", env: "COMPOSE_PROFILES=debug"},
		"two of them have a volume data":    {app: joins + "}\nvolumes: {data: {driver_opts: {type: tmpfs}}}"},
		"a secret or config motd":           {app: joins + "}\nconfigs: {motd: {content: b}}"},
		"refers to variables":               {app: joins + "}", env: "DATA=${HOME}/data"},
		"uses ${COMPOSE_PROJECT_NAME}":      {app: joins + ", environment: {NAME: '${COMPOSE_PROJECT_NAME}'}}"},
		"images are pulled":                 {app: joins + "}\n  tool: {build: .}"},
	} {
		t.Run(reason, func(t *testing.T) {
			s := importStackSet(t, map[string]string{
				"vpn/compose.yaml": "services: {vpn: {image: vpn, container_name: vpn, environment: [PASSWORD]}, web: {image: web}, debug: {image: debug, profiles: [debug]}}\n" +
					"volumes: {data: {}}\nconfigs: {motd: {content: a}}",
				"vpn/.env": "PASSWORD=" + password, "app/compose.yaml": test.app, "app/.env": test.env,
			}, nil)
			s.wantLeftOut("vpn", reason)
			s.wantLeftOut("app", "only together with stack vpn")
		})
	}
}

func TestJoinedContainerOfTheSameStack(t *testing.T) {
	s := importStackSet(t, map[string]string{
		"app/compose.yaml":  "services: {vpn: {image: vpn}, app: {image: app, network_mode: 'container:app-vpn-1'}}",
		"lone/compose.yaml": "services: {lone: {image: lone, network_mode: 'container:unknown'}}",
	}, nil)
	wantText(t, "network_mode", s.compile("app").Service("app").Container.Isolation.Network.Service(), "vpn")
	s.wantLeftOut("lone", "uses the network of container unknown")
}

func TestDNSPort(t *testing.T) {
	s := importStackSet(t, map[string]string{"dns/compose.yaml": "services: {dns: {image: dns, ports: ['53:53/udp', '0.0.0.0:53:5353', '[::1]:8080:80', '90']}}"}, nil)
	var got []string
	for _, p := range s.compile("dns").Service("dns").Container.Ports {
		got = append(got, fmt.Sprintf("%s:%d:%d/%s", p.HostIP, p.Host, p.Container, p.Protocol))
	}
	slices.Sort(got)
	wantText(t, "the ports", fmt.Sprint(got), "[127.0.0.1:53:53/udp 127.0.0.1:53:5353/tcp :0:90/tcp ::1:8080:80/tcp]")
	s.wantLosses("answers on port 53 only at 127.0.0.1")
}
