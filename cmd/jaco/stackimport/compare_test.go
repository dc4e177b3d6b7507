package stackimport

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/moby/moby/api/types/container"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// plainResponse is the engine's description of a container that Compose has created from `image: web:1`.
const plainResponse = `{
	"Id": "0123456789abcdef", "Name": "/shop-web-1", "Image": "sha256:1111111111111111", "State": {"Running": true},
	"Config": {"Hostname": "0123456789ab", "Image": "web:1", "Env": ["PATH=/bin"], "Cmd": ["serve"], "AttachStdout": true, "Labels": {
		"maintainer": "me", "com.docker.compose.project": "shop", "com.docker.compose.service": "web", "com.docker.compose.oneoff": "False",
		"com.docker.compose.project.working_dir": "DIR/shop", "com.docker.compose.project.config_files": "DIR/shop/compose.yaml"}},
	"HostConfig": {"NetworkMode": "shop_default", "LogConfig": {"Type": "json-file"}, "RestartPolicy": {"Name": "no"}, "IpcMode": "private",
		"CgroupnsMode": "private", "ShmSize": 67108864, "Runtime": "runc", "KernelMemory": 0, "MaskedPaths": ["/proc/kcore"]},
	"NetworkSettings": {"Networks": {"shop_default": {"Aliases": ["shop-web-1", "web", "0123456789ab"], "IPAddress": "172.18.0.2"}}}
}`

// mergeJSON merges the objects of two JSON values. Any other value of the patch replaces the base.
func mergeJSON(base, patch json.RawMessage) json.RawMessage {
	var object, changes map[string]json.RawMessage
	if json.Unmarshal(base, &object) != nil || json.Unmarshal(patch, &changes) != nil || object == nil || changes == nil {
		return patch
	}
	for key, value := range changes {
		object[key] = mergeJSON(object[key], value)
	}
	merged, _ := json.Marshal(object)
	return merged
}

// runningHost describes a host for a test. DIR in any of its texts stands for the folder of the files.
type runningHost struct {
	service    string            // more fields of the service web in shop/compose.yaml
	files      map[string]string // nil writes only shop/compose.yaml
	containers []string          // patches of plainResponse; nil means one unchanged container
	changed    []string          // the result of docker diff
	adjust     func(*Host)
	paths      []string
	cluster    string // the content of cluster.yaml
	want, not  []string
}

// check imports the host, and compares the messages and the written files with want and not.
func (r runningHost) check(t *testing.T) {
	dir := t.TempDir()
	expand := func(text string) []byte { return []byte(strings.ReplaceAll(text, "DIR", dir)) }
	if r.files == nil {
		r.files = map[string]string{"shop/compose.yaml": "services: {web: {image: 'web:1', " + r.service + "}}\nvolumes: {data: {}}"}
	}
	for name, content := range r.files {
		if err := os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, name), expand(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	host := &Host{DefaultRuntime: "runc", Volumes: map[string]bool{"shop_data": true}, Images: map[string]Image{"sha256:1111111111111111": {
		Tags: []string{"web:1"}, Digests: []string{"web@sha256:" + strings.Repeat("a", 64)},
		Config: &container.Config{Env: []string{"PATH=/bin"}, Cmd: []string{"serve"}, Labels: map[string]string{"maintainer": "me"}},
	}}}
	if r.containers == nil {
		r.containers = []string{"{}"}
	}
	for _, patch := range r.containers {
		response, inspected := mergeJSON(expand(plainResponse), expand(patch)), container.InspectResponse{}
		if err := json.Unmarshal(response, &inspected); err != nil {
			t.Fatal(err)
		}
		c := containerOf(&inspected)
		c.response, c.changes = response, func() ([]string, error) { return r.changed, nil }
		host.Containers = append(host.Containers, c)
	}
	if r.adjust != nil {
		r.adjust(host)
	}
	o := Options{
		Host: host, Fleet: fstest.MapFS{TrustFile: {Data: []byte("version: 1\n")}, "cluster.yaml": {Data: []byte(r.cluster)}},
		Getenv: func(name string) (string, bool) {
			value, isSet := map[string]string{"HOME": dir}[name]
			return value, isSet
		},
	}
	for _, name := range r.paths {
		o.Paths = append(o.Paths, filepath.Join(dir, name))
	}
	result := rig.Must[*Result](t)(Import(t.Context(), o))
	var text strings.Builder
	for _, s := range result.Stacks {
		for _, problem := range s.Problems {
			fmt.Fprintf(&text, "left out %s: %s\n", s.Deployment, problem)
		}
	}
	for _, loss := range result.Losses {
		fmt.Fprintf(&text, "loss: %s\n", loss.Text)
	}
	fmt.Fprintln(&text, strings.Join(result.Todo, "\n"))
	for name, file := range result.Files {
		fmt.Fprintf(&text, "== %s\n%s", name, file.Data)
	}
	for _, want := range r.want {
		if !strings.Contains(text.String(), string(expand(want))) {
			t.Errorf("want %q in:\n%s", want, &text)
		}
	}
	for _, not := range r.not {
		if strings.Contains(text.String(), not) {
			t.Errorf("want no %q in:\n%s", not, &text)
		}
	}
}

const dataVolume = `{"Mounts": [{"Type": "volume", "Name": "shop_data", "Destination": "/data", "RW": true}]}`

func TestCompareWithRunning(t *testing.T) {
	silent := []string{"loss:", "left out"}
	changeImage := func(change func(*Image)) func(*Host) {
		return func(h *Host) {
			image := h.Images["sha256:1111111111111111"]
			change(&image)
			h.Images["sha256:1111111111111111"] = image
		}
	}
	for name, test := range map[string]runningHost{
		"no difference": {want: []string{"container_name: shop-web-1"}, not: append(silent, "hostname", "@sha256")},
		"field without a rule": {
			containers: []string{`{"HostConfig": {"CpusetMems": "0", "Umask": 18, "FutureField": {"Key": "hidden"}}}`},
			want:       []string{"loss: the cutover changes these settings of container shop-web-1: CpusetMems", "FutureField.Key, Umask"}, not: []string{"hidden"},
		},
		"docker update": {
			containers: []string{`{"HostConfig": {"Memory": 67108864, "MemorySwap": -1, "NanoCpus": 500000000, "RestartPolicy": {"Name": "on-failure", "MaximumRetryCount": 3}}}`},
			want:       []string{"mem_limit: 67108864", "memswap_limit: -1", "cpus: 0.5", "restart: on-failure:3"}, not: silent,
		},
		"docker update of declared values": {
			service: "mem_limit: 32m, restart: 'no'", containers: []string{`{"HostConfig": {"Memory": 67108864, "RestartPolicy": {"Name": "unless-stopped"}}}`},
			want: []string{"Memory (from 67108864 to 33554432), RestartPolicy.Name (from always to none)"},
		},
		"default log driver": {
			containers: []string{`{"HostConfig": {"LogConfig": {"Type": "journald"}}}`}, adjust: func(h *Host) { h.LogDriver = "journald" },
			want: []string{"logging: {driver: journald}"}, not: silent,
		},
		"docker network connect": {
			containers: []string{`{"NetworkSettings": {"Networks": {"edge": {"Aliases": ["front"]}}}}`},
			want:       []string{"default: {}", "aliases: [front]", "name: edge"}, not: silent,
		},
		"edits that were never applied": {
			service: "command: [other], user: app, ports: ['80:80'], volumes: ['/srv:/srv'], environment: {MODE: new}, labels: {traefik.enable: 'true'}",
			want:    []string{"left out shop: container shop-web-1 differs from the compose files in Cmd, MODE, Labels.traefik.enable, Mounts./srv, PortBindings.80/tcp, User;"},
		},
		"variable of the shell": {
			service: "environment: [MODE]", containers: []string{`{"Config": {"Env": ["PATH=/bin", "MODE=hidden"]}}`},
			want: []string{"differs from the compose files in MODE;"}, not: []string{"hidden"},
		},
		"another image":  {containers: []string{`{"Image": "sha256:22", "Config": {"Image": "web:0"}}`}, want: []string{"differs from the compose files in Image;"}},
		"ordinary label": {service: "labels: {team: a}", want: []string{"settings of container shop-web-1: Labels.team;"}, not: []string{"left out"}},
		"moved tag":      {adjust: changeImage(func(i *Image) { i.Tags = nil }), want: []string{"image: web:1@sha256:aaaa"}, not: silent},
		"moved tag of a local image": {
			adjust: changeImage(func(i *Image) { i.Tags, i.Digests = nil, nil }), want: []string{"left out shop", "docker tag 111111111111 web:1"},
		},
		"local image": {adjust: changeImage(func(i *Image) { i.Digests = nil }), want: []string{"image web:1 may exist only on this host"}, not: silent},
		"data and a pull at each start": {
			service: "pull_policy: always, volumes: ['data:/data']", containers: []string{dataVolume},
			want: []string{"image: web:1@sha256:aaaa", "hostname: 0123456789ab"}, not: silent,
		},
		"random port": {
			service:    "ports: ['80']",
			containers: []string{`{"HostConfig": {"PortBindings": {"80/tcp": [{}]}}, "NetworkSettings": {"Ports": {"80/tcp": [{"HostPort": "32768"}]}}}`},
			want:       []string{"random host ports, which change: 32768:80/tcp"},
		},
		"ports on the host network": {
			service: "network_mode: host", containers: []string{`{"HostConfig": {"NetworkMode": "host", "PortBindings": {"80/tcp": [{"HostPort": "80"}]}}}`},
			not: append(silent, "container_name"),
		},
		"fixed addresses": {
			service:    "mac_address: '02:00:00:00:00:01'",
			containers: []string{`{"NetworkSettings": {"Networks": {"shop_default": {"IPAMConfig": {"IPv4Address": "172.18.0.2"}}}}}`},
			want:       []string{"MacAddress, Networks.shop_default.IPAMConfig.IPv4Address;"},
		},
		"scaled": {
			containers: []string{`{}`, `{"Name": "/shop-web-2"}`},
			want:       []string{"runs 2 containers, but its files declare 1", "aliases: [shop-web-1, shop-web-2]"},
		},
		"written files": {
			changed: []string{"/app", "/app/uploads", "/app/uploads/a.png", "/etc", "/etc/app.conf", "/etc/app.db", "/tmp", "/tmp/x", "/app/app.pid"},
			want:    []string{"which the new container lacks: /app/uploads/a.png, /etc/app.db;"},
		},
		"proxy variables": {
			files: map[string]string{
				"shop/compose.yaml": "services: {web: {image: 'web:1', env_file: web.env}}", "shop/web.env": "TZ=UTC",
			},
			containers: []string{`{"Config": {"Env": ["PATH=/bin", "TZ=UTC", "no_proxy=true"]}}`},
			want:       []string{"no_proxy=true", "- docker-proxy.env"}, not: append(silent, "!override"),
		},
		"no container": {
			files: map[string]string{"shop/compose.yaml": "services: {migrate: {image: a, environment: [DB=shop-db-1]}, db: {image: b, expose: [1]}}"},
			paths: []string{"shop"}, containers: []string{},
			want: []string{"whenever it exits: migrate;", "container_name: shop-db-1"}, not: []string{"shop-migrate-1"},
		},
	} {
		t.Run(name, test.check)
	}
}

func TestMovedProjects(t *testing.T) {
	const (
		file      = "services: {web: {image: 'web:1'}}"
		elsewhere = `{"Config": {"Labels": {"com.docker.compose.project.working_dir": "/data/compose/7",
			"com.docker.compose.project.config_files": "/data/compose/7/compose.yaml"}}}`
		portainer = `{"Name": "/portainer", "Config": {"Labels": null}, "NetworkSettings": null, "Mounts": [
			{"Type": "volume", "Name": "p", "Source": "DIR/volume", "Destination": "/data", "RW": true},
			{"Type": "bind", "Source": "/var/run/docker.sock", "Destination": "/var/run/docker.sock", "RW": true}]}`
	)
	inVolume := map[string]string{"volume/compose/7/compose.yaml": file}
	for name, test := range map[string]runningHost{
		"mount of the managing container": {files: inVolume, containers: []string{elsewhere, portainer}},
		"folder with the same name":       {files: inVolume, containers: []string{elsewhere}, paths: []string{"volume"}},
		"project with the same name":      {files: map[string]string{"new/compose.yaml": "name: shop\n" + file}, containers: []string{elsewhere}, paths: []string{"new"}},
		"copy of the folder":              {files: map[string]string{"shop/compose.yaml": file, "copy/shop/compose.yaml": file}, paths: []string{"copy"}},
	} {
		test.want, test.not = []string{"== deployments/shop/", "container_name: shop-web-1"}, []string{"left out", "loss:"}
		t.Run(name, test.check)
	}
}
