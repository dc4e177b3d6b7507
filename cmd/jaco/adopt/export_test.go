package adopt

import (
	"encoding/json"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/stackexport"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

const exportedShop = `services:
  db: {image: "db:${DB_TAG}", volumes: ["data:/data", "/srv/wal:/wal"]}
  web:
    image: web:${WEB_TAG}
    depends_on: {migrate: {condition: service_completed_successfully}}
    volumes: ["./uploads:/uploads", "./site:/site:ro"]
    networks: [proxy]
    labels: {traefik.enable: "true", traefik.http.routers.shop.rule: "Host(` + "`shop.test`" + `)"}
  cache: {image: cache, volumes: [/cache]}
  worker: {image: worker, profiles: [busy]}
  debug: {image: debug, profiles: [debug]}
  migrate: {image: migrate}
jobs:
  report: {image: report, triggers: {schedule: ["0 3 * * *"]}}
volumes:
  data: {x-jaco-restore: {backup: "2026-12-19T03:15", from: main}}
networks:
  proxy: {external: true}
`

const exportedOverlay = `profiles: [busy]
services: [{name: worker, replicas: 3}, {name: cache, replicas: 2}]
routes: [{domain: shop.test, service: web, port: 80, allow: [192.0.2.0/24], auth: {forward: {service: cache, port: 80, path: /check}}}]
`

func exportedFiles() map[string]string {
	return map[string]string{"compose.yaml": exportedShop, "jaco.yaml": exportedOverlay, ".env": "DB_TAG=1\nWEB_TAG=1\n", "site/index.html": "old"}
}

// TestExportWritesWhatRuns exports after a rollback that kept the new database, and after a further commit.
func TestExportWritesWhatRuns(t *testing.T) {
	f := newExportFixture(t)
	d := f.deploy(exportedFiles())
	restored := f.compiled.EngineVolume("data")
	failed := f.commit(map[string]string{".env": "DB_TAG=2\nWEB_TAG=2\n", "site/index.html": "new"})
	db := &d.Services[slices.IndexFunc(d.Services, func(s status.Service) bool { return s.Name == "db" })].Replicas[0]
	db.Revision, db.SpecHash, db.Node = failed, f.compiled.Service("db").SpecHash, "node-2"
	d.Target = f.commit(map[string]string{".env": "DB_TAG=3\nWEB_TAG=3\n"})
	f.status.Volumes[0].Node = "node-2"
	f.status.Volumes = append(f.status.Volumes,
		status.Volume{Node: "node-1", Engine: restored, Deployment: "shop", State: cluster.VolumeSuperseded},
		status.Volume{Node: "node-1", Engine: "jaco_shop_data", Deployment: "shop", State: cluster.VolumePresent, Orphan: true},
		status.Volume{Node: "node-1", Engine: "first", Deployment: "shop", Service: "cache", Slot: 1, Path: "/cache", Live: true},
		status.Volume{Node: "node-1", Engine: "second", Deployment: "shop", Service: "cache", Slot: 2, Path: "/cache", Live: true})
	f.status.HostPaths = []status.HostPath{{Node: "node-2", Path: "/srv/wal", State: status.HostPathLive, Writers: []string{"shop/db.1"}}}

	model, report := f.load()
	got := map[string]string{}
	for name, s := range model.Services {
		got[name] = s.Image
	}
	if diff := cmp.Diff(map[string]string{"db": "db:2", "web": "web:1", "cache": "cache", "cache.2": "cache", "worker": "worker"}, got); diff != "" {
		t.Errorf("services that `up` starts (-want +got):\n%s", diff)
	}
	for _, want := range [][3]string{
		{"db", "/data", restored}, {"db", "/wal", "/srv/wal"}, {"cache", "/cache", "first"}, {"cache.2", "/cache", "second"},
		{"web", "/uploads", f.compiled.Volumes[1].EngineName("shop")},
	} {
		if source := model.mountSource(want[0], want[1]); source != want[2] {
			t.Errorf("%s mounts %s at %s, want %s", want[0], source, want[1], want[2])
		}
	}
	for name, v := range model.Volumes {
		if !v.External || v.Name != name {
			t.Errorf("volume %s is %+v, want an external volume of that name", name, v)
		}
	}
	if page := rig.Must[[]byte](t)(os.ReadFile(model.mountSource("web", "/site") + "/index.html")); string(page) != "old" {
		t.Errorf("the mounted page is %q, want the running revision's", page)
	}
	if model.Services["worker"].Scale != 3 || !model.Networks["proxy"].External || model.Services["web"].Labels["traefik.enable"] != "true" {
		t.Errorf("want 3 workers, the external network, and the old proxy's labels: %+v", model)
	}
	wantReportParts(t, report, "node-2 "+restored, "node-2 /srv/wal", "sh leave.sh pack", "db is exported from revision "+failed[:12],
		"shop.test/ -> web.shop:80; tls: auto; login: forward; allow: [192.0.2.0/24]", "job report is no longer scheduled at [0 3 * * * UTC]")
	wantReportParts(t, report, "Then start your proxy")
}

func TestExportUsesTheEnvironment(t *testing.T) {
	f := newExportFixture(t)
	f.environment = "prod"
	f.deploy(map[string]string{
		"compose.yaml":        "services: {web: {image: 'web:${TAG}', x-jaco-update: {tag: set}}}",
		"env/prod/images.env": "TAG=1\n", "env/staging/images.env": "TAG=2\n",
	})
	if model, _ := f.load(); model.Services["web"].Image != "web:1" {
		t.Errorf("the image is %s, want web:1", model.Services["web"].Image)
	}
}

// On a cluster with environments, the status names the first environment for a folder without environments too.
func TestExportOfAFolderWithoutEnvironments(t *testing.T) {
	f := newExportFixture(t)
	d := f.deploy(map[string]string{
		"compose.yaml":      "services: {web: {image: 'web:1', env_file: env/web/plain.env}}",
		"env/web/plain.env": "A=1\n",
	})
	d.Folder, d.Environment = "shop", "prod"
	f.status.Cluster.Environments = []string{"prod", "staging"}
	if model, _ := f.load(); model.Services["web"].Environment["A"] != "1" {
		t.Errorf("the service is %+v, want the variable A", model.Services["web"])
	}
}

func TestExportIgnoresUnapprovedSettings(t *testing.T) {
	f := newExportFixture(t)
	f.deploy(map[string]string{"compose.yaml": "services: {web: {image: 'web:1'}}"})
	f.status.Sync.Accepted = f.commit(map[string]string{"../../cluster.yaml": "networks: ["})
	result, err := exportClone(t.Context(), f.clone, &f.status, &rpc.Position{Rules: signing.RulesNewest}, &f.keys)
	if err != nil || len(result.Files) == 0 || len(result.LeftOut) > 0 {
		t.Errorf("the export returns %+v, %v", result, err)
	}
}

func TestExportLeavesOutUncertainDeployments(t *testing.T) {
	f := newExportFixture(t)
	f.deploy(exportedFiles())
	healthy := rig.Must[[]byte](t)(json.Marshal(f.status))
	for name, test := range map[string]struct {
		change func(st *status.Status)
		want   string
	}{
		"restore": {func(st *status.Status) {
			st.Volumes[0].State, st.Volumes[0].Live = cluster.VolumePlanned, false
		}, "being created, restored or moved"},
		"move": {func(st *status.Status) {
			st.Volumes = append(st.Volumes, status.Volume{Engine: st.Volumes[0].Engine, Deployment: "shop", State: cluster.VolumeCopying, CopiedFrom: "node-1"})
		}, "being created, restored or moved"},
		"move of an unnamed volume": {func(st *status.Status) {
			st.Volumes = append(st.Volumes, status.Volume{Engine: "first", Deployment: "shop", Service: "cache", Path: "/cache", CopiedFrom: "node-1"})
		}, "being created, restored or moved"},
		"no live copy":   {func(st *status.Status) { st.Volumes[0].Live = false }, "unknown or missing"},
		"no record":      {func(st *status.Status) { st.Volumes = nil }, "unknown or missing"},
		"node that left": {func(st *status.Status) { st.Volumes[0].NodeLeft = true }, "unknown or missing"},
		"lost host path": {func(st *status.Status) {
			st.HostPaths = []status.HostPath{{Path: "/srv/wal", State: status.HostPathMissing, Writers: []string{"shop/db.1"}}}
		}, "unknown or missing"},
		"rollout":        {func(st *status.Status) { st.Deployments[0].Services[0].Replicas[1].SpecHash = "other" }, "runs two revisions"},
		"unknown spec":   {func(st *status.Status) { st.Deployments[0].Services[1].Replicas[0].SpecHash = "other" }, "differs from its files"},
		"missing commit": {func(st *status.Status) { st.Deployments[0].Revision = commitA }, "run `git fetch`"},
	} {
		t.Run(name, func(t *testing.T) {
			f.status = status.Status{}
			check(t, json.Unmarshal(healthy, &f.status))
			test.change(&f.status)
			dir, result := f.export()
			if _, err := os.Stat(filepath.Join(dir, "shop")); err == nil || len(result.LeftOut) != 1 {
				t.Errorf("the shop was exported")
			}
			wantReportParts(t, result.Report, test.want)
		})
	}
}

func TestExportAfterFailedRestore(t *testing.T) {
	f := newExportFixture(t)
	d := f.deploy(exportedFiles())
	live := f.compiled.EngineVolume("data")
	d.Sync, d.Target = status.AxisHeld, f.commit(map[string]string{"compose.yaml": strings.Replace(exportedShop, "12-19", "12-20", 1)})
	planned := f.compiled.EngineVolume("data")
	f.status.Volumes = append(f.status.Volumes, status.Volume{Node: "node-1", Engine: planned, Deployment: "shop", State: cluster.VolumePlanned})
	model, report := f.load()
	if source := model.mountSource("db", "/data"); source != live {
		t.Errorf("db mounts %s, want %s", source, live)
	}
	wantParts(t, report, "leave.sh stop", "!INCOMPLETE", "!Older data")
	wantReportParts(t, report, "volume "+planned+" is not exported")
}

func TestExportNamesOlderCopies(t *testing.T) {
	f := newExportFixture(t)
	f.deploy(exportedFiles())
	live := f.compiled.EngineVolume("data")
	f.status.Volumes = append(f.status.Volumes,
		status.Volume{Node: "node-1", Engine: "shop_pgdata", Deployment: "shop", State: cluster.VolumePresent, Orphan: true},
		status.Volume{Node: "node-2", Engine: live, Deployment: "shop", State: cluster.VolumeSuperseded},
		status.Volume{Node: "node-2", Engine: "jaco_removed_data", Deployment: "removed", State: cluster.VolumePresent, Orphan: true},
		status.Volume{Node: "node-2", Engine: "jaco_shop_moved", Deployment: "shop", State: cluster.VolumeSuperseded, Removable: true})
	f.status.HostPaths = []status.HostPath{{Node: "node-2", Path: "/srv/wal", State: status.HostPathUnused}}
	dir, result := f.export()
	_, older, _ := strings.Cut(string(rig.Must[[]byte](t)(os.ReadFile(dir+"/README.txt"))), "Older data")
	wantParts(t, older, "shop_pgdata on node-1", live+" on node-2", "jaco_removed_data on node-2", "/srv/wal on node-2", "!"+live+" on node-1", "!shop_moved")
	wantParts(t, result.Report, "shop_pgdata on node-1")
}

func TestExportThatIsIncompleteStopsNothing(t *testing.T) {
	f := newExportFixture(t)
	f.deploy(exportedFiles())
	f.status.Deployments = append(f.status.Deployments, status.Deployment{Name: "blog", Revision: commitA})
	finish := func() (dir, output string) {
		var out strings.Builder
		dir = filepath.Join(t.TempDir(), "stacks")
		if err := finishExport(&out, dir, "stacks", rig.Must[*stackexport.Result](t)(exportClone(t.Context(), f.clone, &f.status, nil, &f.keys))); err == nil {
			t.Errorf("the export succeeded:\n%s", &out)
		}
		return dir, out.String()
	}
	dir, output := finish()
	for _, text := range []string{output, string(rig.Must[[]byte](t)(os.ReadFile(dir + "/README.txt")))} {
		if !strings.HasPrefix(text, "INCOMPLETE") {
			t.Errorf("the text does not start with the warning:\n%s", text)
		}
		wantParts(t, text, "blog: ", "!systemctl", "!sh leave.sh")
	}
	if _, err := os.Stat(dir + "/leave.sh"); err == nil {
		t.Error("leave.sh was written")
	}
	for _, deployments := range [][]status.Deployment{f.status.Deployments[1:], {{Name: "new"}}, nil} {
		f.status.Deployments = deployments
		dir, output = finish()
		wantParts(t, output, "!Wrote", "!systemctl")
		if _, err := os.Stat(dir); err == nil {
			t.Errorf("a folder was written for %+v", deployments)
		}
	}
}

func TestExportDecryptsExactValues(t *testing.T) {
	const value, token = " s3cr$t ${HOME} $$ \"a\" 'b' \\n #c\n\tline\u0085 \n", "\x00\xff s3cr\n"
	f := newExportFixture(t)
	encrypt := f.newEncrypter()
	variables := string(rig.Must[[]byte](t)(json.Marshal(map[string]string{"PASSWORD": value})))
	f.deploy(map[string]string{
		"jaco.yaml": "environment: [vars.sops.yaml]\n", "vars.sops.yaml": encrypt("vars.sops.yaml", variables),
		"web.sops.env": encrypt("web.sops.env", `{"QUOTED": "'s3cr$t #1'"}`), "token.sops.bin": encrypt("token.sops.bin", token),
		"compose.yaml": `services:
  web:
    image: web
    env_file: web.sops.env
    environment: {URL: "db://${PASSWORD}", PLAIN: "$$HOME", EMPTY: ""}
    command: [run, "${PASSWORD}"]
    healthcheck: {test: [CMD, probe, "${PASSWORD}"]}
    labels: {password: "${PASSWORD}"}
    secrets: [{source: token, uid: "999", mode: 0400}]
secrets:
  token: {file: token.sops.bin}
`,
	})
	model, report := f.load()
	web, file := model.Services["web"], model.mountSource("web", "/run/secrets/token")
	if diff := cmp.Diff(map[string]string{"URL": "db://" + value, "PLAIN": "$HOME", "EMPTY": "", "QUOTED": "s3cr$t #1"}, web.Environment); diff != "" {
		t.Errorf("environment (-want +got):\n%s", diff)
	}
	got := []string{web.Command[1], web.Healthcheck.Test[2], web.Labels["password"], string(rig.Must[[]byte](t)(os.ReadFile(file)))}
	if diff := cmp.Diff([]string{value, value, value, token}, got); diff != "" {
		t.Errorf("command, healthcheck, label and file (-want +got):\n%s", diff)
	}
	dir, _, _ := strings.Cut(file, "/shop/secrets/")
	for name, want := range map[string]os.FileMode{dir: 0o700, dir + "/shop": 0o700, dir + "/shop/compose.yaml": 0o600, file: 0o444} {
		if mode := rig.Must[os.FileInfo](t)(os.Stat(name)).Mode().Perm(); mode != want {
			t.Errorf("%s has the mode %o, want %o", name, mode, want)
		}
	}
	script := string(rig.Must[[]byte](t)(os.ReadFile(dir + "/leave.sh")))
	if strings.Contains(report+script, "s3cr") || !strings.Contains(script, "999:0") {
		t.Errorf("want no secret in the report or script, and the file's owner in the script:\n%s\n%s", report, script)
	}

	own := f.keys
	f.newEncrypter() // another deployment's key, and another person's key
	_, result := f.export()
	wantReportParts(t, result.Report, "INCOMPLETE", "its deployment cannot decrypt it")
	f.keys = own
	_, result = f.export()
	wantReportParts(t, result.Report, "INCOMPLETE", "sops cannot decrypt deployments/shop/", "SOPS_AGE_KEY_FILE")
}

const everyContainerField = `services:
  web:
    image: web
    entrypoint: []
    command: [run, "$$1"]
    environment: {A: "1"}
    labels: {a: "yes"}
    annotations: {a: b}
    user: "1:2"
    group_add: [mail]
    working_dir: /w
    hostname: h
    domainname: d.test
    ports: ["127.0.0.1:81:80/udp", "82"]
    tmpfs: ["/t:noexec,size=1024,mode=700"]
    healthcheck: {test: "exit 0", interval: 2s, timeout: 1s, start_period: 90s, retries: 2}
    deploy: {resources: {limits: {cpus: "0.5", memory: 64m, pids: 9}, reservations: {memory: 32m, devices: [{capabilities: [gpu], count: all}]}}}
    memswap_limit: 128m
    cpu_shares: 2
    cpuset: "0"
    oom_score_adj: 5
    blkio_config: {weight: 20, device_read_bps: [{path: /dev/sda, rate: 1mb}], weight_device: [{path: /dev/sda, weight: 30}]}
    stop_signal: SIGINT
    stop_grace_period: 1m
    init: true
    read_only: true
    cap_drop: [ALL]
    cap_add: [NET_ADMIN]
    security_opt: ["no-new-privileges:true"]
    devices: ["/dev/a:/dev/b:r"]
    device_cgroup_rules: ["c 1:3 r"]
    pid: host
    ipc: host
    userns_mode: host
    ulimits: {nofile: {soft: 1, hard: 2}, core: 0}
    sysctls: {net.core.somaxconn: 9}
    extra_hosts: ["a:192.0.2.1", "b:2001:db8::1"]
    logging: {driver: json-file, options: {max-size: 1m}}
    pull_policy: never
    shm_size: 1m
    dns: [192.0.2.53]
    dns_search: [a.test]
    dns_opt: ["ndots:2"]
    storage_opt: {size: 1G}
    runtime: runsc
    post_start: [{command: [a], user: b, working_dir: /c, environment: {D: e}}]
    pre_stop: [{command: [a]}]
    tty: true
    stdin_open: true
`

// TestExportKeepsEveryField compiles the exported file again.
func TestExportKeepsEveryField(t *testing.T) {
	f := newExportFixture(t)
	f.deploy(map[string]string{"compose.yaml": everyContainerField})
	f.load()
	dir, _ := f.export()
	again := rig.Must[*desired.Deployment](t)(desired.CompileWith(os.DirFS(dir+"/shop"), "shop", "shop", desired.Options{Ungated: true}))
	want := f.compiled.Services[0].Container
	options := cmp.Options{cmpopts.EquateComparable(netip.Addr{}), cmpopts.IgnoreFields(desired.Attachment{}, "Aliases")}
	if diff := cmp.Diff(want, again.Services[0].Container, options); diff != "" {
		t.Errorf("container (-want +got):\n%s", diff)
	}
	for field, value := range reflect.ValueOf(want).Fields() {
		if field.Name == "NodeCheck" {
			continue // Compose has no such check, and the export says so
		}
		if value.IsZero() && !strings.HasPrefix(field.Name, "Secret") {
			t.Errorf("export the field %s, and set it in everyContainerField", field.Name)
		}
	}
}

func TestExportRefusesUnsafeFolders(t *testing.T) {
	f := newExportFixture(t)
	f.commit(map[string]string{"compose.yaml": "services: {web: {image: web}}"})
	outside := t.TempDir()
	check(t, os.Symlink(filepath.Join(f.clone, "deployments"), filepath.Join(outside, "link")))
	for _, dir := range []string{outside, filepath.Join(f.clone, "stacks"), filepath.Join(outside, "link/stacks")} {
		if _, err := checkExportFolder(dir); err == nil {
			t.Errorf("%s was accepted", dir)
		}
	}
	rig.Must[string](t)(checkExportFolder(filepath.Join(outside, "stacks")))
}

func TestNameIsAmbiguousOnlyOnASharedNetwork(t *testing.T) {
	const alone = "services: {web: {image: app}}\n"
	const shared = alone + "networks: {default: {external: true, name: proxy}}\n"
	for blog, want := range map[string]string{alone: "!ambiguous", shared: "ambiguous"} {
		f := newExportFixture(t)
		other := *f.deploy(map[string]string{"compose.yaml": shared, "../blog/compose.yaml": blog})
		compiled, err := desired.CompileWith(os.DirFS(filepath.Join(f.clone, "deployments/blog")), "blog", "deployments/blog", desired.Options{Ungated: true})
		check(t, err)
		web := other.Services[0]
		web.Replicas = slices.Clone(web.Replicas)
		web.Replicas[0].SpecHash = compiled.Services[0].SpecHash
		other.Name, other.Services = "blog", []status.Service{web}
		f.status.Deployments = append(f.status.Deployments, other)
		_, result := f.export()
		wantParts(t, result.Report, want, "!INCOMPLETE")
	}
}

func TestExportNamesTheOnlyNode(t *testing.T) {
	f := newExportFixture(t)
	f.deploy(map[string]string{"compose.yaml": "services: {web: {image: app}}\n"})
	f.status.Nodes = f.status.Nodes[:1]
	_, report := f.load()
	wantParts(t, report, "sh leave.sh stop node-1", "!every node", "!proxy")
}

func TestExportAfterANewReader(t *testing.T) {
	for _, isUpgraded := range []bool{true, false} {
		f := newExportFixture(t)
		secret := f.newEncrypter()("a.sops.env", `{"A": "1"}`)
		files := map[string]string{"compose.yaml": "services: {web: {image: web, env_file: a.sops.env}}\n", "a.sops.env": secret}
		f.commit(files)
		options := desired.Options{Ungated: true, IgnoreReaders: true}
		if isUpgraded {
			options.KeptDigests = options.KeptDigestsAfter(f.compiled)
		}
		d := f.deploy(map[string]string{"a.sops.env": secret + "sops_age__list_9__map_enc=key\nsops_age__list_9__map_recipient=age1new\n"})
		folder := os.DirFS(filepath.Join(f.clone, "deployments/shop"))
		onCluster := rig.Must[*desired.Deployment](t)(desired.CompileWith(folder, "shop", "deployments/shop", options))
		d.KeptDigests = string(options.KeptDigests)
		d.Services[0].Replicas[0].SpecHash = onCluster.Services[0].SpecHash
		if model, _ := f.load(); model.Services["web"].Environment["A"] != "1" {
			t.Errorf("the export has %+v", model.Services["web"])
		}
	}
}
