package desired

import (
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/types"
	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"
)

// severalFiles are deployments that consist of several compose files. names lists the files that
// would be passed to docker compose -f.
var severalFiles = map[string]struct {
	names []string
	files fstest.MapFS
}{
	"override": {[]string{"compose.yaml", "compose.prod.yaml"}, files(
		"compose.yaml", `
services:
  web:
    image: web:1
    command: [serve, --debug]
    environment: {MODE: debug, LEVEL: 1.10, EMPTY: }
    labels: [a=1, b=2]
    ports: ["8080:80", "9090:90"]
    volumes: [data:/data, "./conf:/conf:ro", logs:/logs]
    networks: [front]
    depends_on: [db]
    dns: 192.0.2.1
    healthcheck: {test: [CMD, "true"], interval: 5s}
    logging: {driver: json-file, options: {max-size: 1m}}
    ulimits: {nofile: 1000, nproc: 2000}
    tmpfs: /run
    cap_drop: [ALL]
    deploy: {replicas: 2, resources: {limits: {memory: 100m}}}
  db: {image: "db:1", env_file: db.env, sysctls: {net.core.somaxconn: 1}}
networks: {front: }
volumes: {data: , logs: }
`, "compose.prod.yaml", `
services:
  web:
    image: web:2
    command: serve
    environment: [MODE=release, MORE=x]
    labels: {b: 3, c: "4"}
    ports: ["127.0.0.1:9191:90", "8080:80"]
    volumes: ["more:/data:ro"]
    networks: {back: {aliases: [api]}}
    depends_on: {db: {condition: service_healthy}, cache: {condition: service_started}}
    dns: [192.0.2.2, 192.0.2.1]
    healthcheck: {test: "curl -f localhost"}
    logging: {driver: syslog, options: {tag: x}}
    ulimits: {nofile: {soft: 10, hard: 20}}
    tmpfs: [/tmp, /run]
    cap_drop: [ALL]
    deploy: {resources: {limits: {cpus: "0.5"}}}
  db:
    healthcheck: {test: [CMD, pg_isready]}
    env_file: [{path: more.env, required: false}, db.env]
    sysctls: [net.core.somaxconn=2]
  cache: {image: "cache:1"}
networks: {back: {internal: true}}
volumes: {more: , data: {labels: {x: "1"}}}
`, "db.env", "A=1\n", "more.env", "A=2\nB=3\n", "conf/a.conf", "a\n")},
	"tags": {[]string{"compose.yaml", "b.yaml"}, files(
		"compose.yaml", `
services:
  web: {image: "web:1", ports: ["80:80"], environment: {A: "1", B: "2"}, volumes: ["x:/x"], user: "5"}
volumes: {x: }
`, "b.yaml", `
services:
  web:
    ports: !override ["81:80"]
    environment: !reset {}
    volumes: !reset null
    user: !reset null
`)},
	"extends": {[]string{"compose.yaml"}, files(
		"compose.yaml", `
x-common: &common {restart: always}
services:
  base: &base
    <<: *common
    image: web:1
    environment: {A: "1", B: "${B}"}
    profiles: [never]
  web:
    extends: base
    environment: {A: "2"}
    profiles: !reset []
  api:
    extends: {service: api, file: common/services.yaml}
    volumes: ["./own:/own"]
    env_file: .env
volumes: {kept: }
`, ".env", "B=outer\n", "common/services.yaml", `
services:
  unused: {build: ., privileged: true, nonsense: 1}
  root:
    image: "api:${B}"
    env_file: .env
    volumes: ["./conf:/conf:ro", "../shared:/shared:ro", "kept:/kept"]
    label_file: labels
  api:
    extends: root
    environment: [MODE=api]
`, "common/.env", "FROM=common\n", "common/conf/x", "x\n", "shared/y", "y\n", "common/labels", "from=common\n")},
	"include": {[]string{"compose.yaml"}, files(
		"compose.yaml", `
include:
  - db/compose.yaml
  - path: [cache/one.yaml, cache/two.yaml]
    project_directory: cache/data
    env_file: cache/own.env
services:
  web: {image: "web:${TAG}", depends_on: [db, cache]}
  db: {environment: {MORE: "1"}}
`, ".env", "TAG=outer\n", "db/.env", "TAG=inner\nPASSWORD=secret\n", "db/compose.yaml", `
include: [deeper/compose.yaml]
services:
  db:
    image: "db:${TAG}"
    environment: [PASSWORD, "FROM=${PASSWORD}"]
    env_file: db.env
    configs: [settings, {source: inline, target: /inline}]
    volumes: ["./init.sql:/init.sql:ro", "data:/data"]
configs:
  settings: {file: ./settings.conf}
  inline: {content: "p=${PASSWORD}"}
volumes: {data: }
`, "db/db.env", "X=${PASSWORD}\n", "db/settings.conf", "s\n", "db/init.sql", "select 1;\n",
		"db/deeper/compose.yaml", "services: {deep: {image: 'deep:1', volumes: ['./x:/x:ro']}}\n", "db/deeper/x", "deep\n",
		"cache/one.yaml", "services: {cache: {image: 'cache:${VERSION}', volumes: ['./files:/files:ro']}}\n",
		"cache/two.yaml", "services: {cache: {command: [go]}}\n", "cache/own.env", "VERSION=7\n", "cache/data/files/f", "f\n")},
}

// TestSeveralFiles checks that a deployment compiles to the same result as the single file that
// compose-go's loader merges from it.
func TestSeveralFiles(t *testing.T) {
	for name, test := range severalFiles {
		t.Run(name, func(t *testing.T) {
			fsys := maps.Clone(test.files)
			if len(test.names) > 1 {
				fsys[OverlayFile] = &fstest.MapFile{Data: fmt.Appendf(nil, "files: [%s]\n", strings.Join(test.names, ", "))}
			}
			got, err := CompileWith(fsys, "shop", "deployments/shop", Options{Ungated: true})
			if err != nil {
				t.Fatal(err)
			}
			delete(fsys, OverlayFile)
			one, err := mergeWithCompose(t, test.files, test.names)
			if err != nil {
				t.Fatal(err)
			}
			fsys["compose.yaml"] = &fstest.MapFile{Data: one}
			want, err := CompileWith(fsys, "shop", "deployments/shop", Options{Ungated: true})
			if err != nil {
				t.Fatalf("%v\n%s", err, one)
			}
			if diff := cmp.Diff(want, got, sameDeployment); diff != "" {
				t.Errorf("result differs from docker compose (-want +got):\n%s\n%s", diff, one)
			}
		})
	}
}

// mergeWithCompose merges compose files into one, using compose-go's loader.
func mergeWithCompose(t *testing.T, fsys fstest.MapFS, names []string) ([]byte, error) {
	t.Helper()
	dir := t.TempDir()
	for name, file := range fsys {
		at := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(at), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(at, file.Data, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	details := types.ConfigDetails{WorkingDir: dir, Environment: types.Mapping{}}
	if _, ok := fsys[".env"]; ok {
		environment, err := dotenv.GetEnvFromFile(nil, []string{filepath.Join(dir, ".env")})
		if err != nil {
			t.Fatal(err)
		}
		details.Environment = environment
	}
	for _, name := range names {
		details.ConfigFiles = append(details.ConfigFiles, types.ConfigFile{Filename: filepath.Join(dir, name)})
	}
	project, err := loader.LoadWithContext(t.Context(), details, func(o *loader.Options) {
		o.SetProjectName("shop", true)
		o.SkipResolveEnvironment, o.SkipResolveLabels, o.SkipNormalization = true, true, true
	})
	if err != nil {
		return nil, err
	}
	data, err := project.MarshalYAML()
	return []byte(strings.NewReplacer("$", "$$", dir, ".").Replace(string(data))), err
}

// spellings lists alternative ways to write some service fields.
var spellings = map[string][]string{
	"command":     {"run", "[run, --fast]", "[]", "null"},
	"entrypoint":  {"/bin/x", "[/bin/y, z]", "null"},
	"environment": {"{A: 1, B: x}", "[A=2, C=3]", "{A: , D: 1.50}", "[]", "{A: true}", "null"},
	"labels":      {"{a: 1}", "[a=2, b=3]", "{b: }"},
	"dns":         {"192.0.2.1", "[192.0.2.2, 192.0.2.1]"},
	"tmpfs":       {"/run", "[/run, /tmp]"},
	"cap_drop":    {"[ALL]", "[NET_RAW, ALL]"},
	"networks":    {"[one]", "{one: {aliases: [x]}, two: }", "{two: {aliases: [y, x]}}"},
	"depends_on":  {"[db]", "{db: {condition: service_healthy}}", "{other: {condition: service_started, required: false}}"},
	"healthcheck": {"{test: [CMD, x], interval: 3s}", "{test: y, retries: 2}", "{disable: true}", "{timeout: 4s}"},
	"logging":     {"{driver: json-file, options: {max-size: 1m}}", "{options: {max-file: '3'}}", "{driver: local}"},
	"ulimits":     {"{nofile: 10}", "{nofile: {soft: 5, hard: 6}, nproc: 3}"},
	"ports":       {"['80:80']", "['80:80', '81:81/udp']", "[{target: 90, published: '91'}]", "['127.0.0.1:82:80']"},
	"volumes":     {"['one:/a']", "['two:/a:ro', './conf:/c:ro']", "[{type: volume, source: one, target: /b}]", "[{type: tmpfs, target: /t}]"},
	"deploy":      {"{replicas: 2}", "{resources: {limits: {memory: 64m}}}", "{resources: {limits: {cpus: '1'}}, labels: {x: '1'}}"},
	"user":        {"'1'", "'2:3'"}, "init": {"true", "false"}, "stop_grace_period": {"3s", "1m"},
	"extra_hosts": {"['a:192.0.2.1']", "{a: 192.0.2.2, b: 192.0.2.1}"},
	"sysctls":     {"{net.core.somaxconn: 1}", "[net.core.somaxconn=2, net.ipv4.tcp_syncookies=0]"},
	"env_file":    {"a.env", "[b.env, a.env]", "[{path: b.env, required: false}]"},
	"configs":     {"[c]", "[{source: c, target: /d}, c]"},
}

// TestMergeLikeCompose compares the merging of random fields with compose-go, both across two files
// and through extends.
func TestMergeLikeCompose(t *testing.T) {
	all, refused := 0, 0
	defer func() {
		if all-refused <= all/10 { // if nearly all are refused, the test compares nothing
			t.Errorf("%d of %d files are refused", refused, all)
		}
	}()
	rapid.Check(t, func(r *rapid.T) {
		fields := func(label string) string {
			var b strings.Builder
			for _, name := range slices.Sorted(maps.Keys(spellings)) {
				if n := rapid.IntRange(-1, len(spellings[name])-1).Draw(r, label+name); n >= 0 {
					fmt.Fprintf(&b, "    %s: %s\n", name, spellings[name][n])
				}
			}
			return b.String()
		}
		const rest = `
  db: {image: "db:1", healthcheck: {test: x}}
  other: {image: "other:1"}
networks: {one: , two: }
volumes: {one: , two: }
configs: {c: {file: conf/c}}
`
		one := "services:\n  web:\n    image: web:1\n" + fields("first ")
		fsys := files("a.env", "A=1\n", "b.env", "B=1\n", "conf/c", "c\n")
		all++
		names := []string{"compose.yaml"}
		if rapid.Bool().Draw(r, "extends") {
			one += "  more:\n    extends: web\n" + fields("second ")
		} else {
			names = append(names, "more.yaml")
			fsys["more.yaml"] = &fstest.MapFile{Data: []byte("services:\n  web:\n    image: web:2\n" + fields("second "))}
			fsys[OverlayFile] = &fstest.MapFile{Data: []byte("files: [compose.yaml, more.yaml]")}
		}
		fsys["compose.yaml"] = &fstest.MapFile{Data: []byte(one + rest)}
		got, err := CompileWith(fsys, "shop", "deployments/shop", Options{Ungated: true})
		delete(fsys, OverlayFile)
		merged, err2 := mergeWithCompose(t, fsys, names)
		if err2 != nil {
			r.Skip(err2) // compose-go itself cannot merge the two
		}
		want, wantErr := CompileWith(files("a.env", "A=1\n", "b.env", "B=1\n", "conf/c", "c\n", "compose.yaml", string(merged)), "shop", "deployments/shop", Options{Ungated: true})
		if err != nil && wantErr != nil {
			refused++
			return
		}
		if (err == nil) != (wantErr == nil) {
			r.Fatalf("%v\nbut the merged file gives: %v\n%s", err, wantErr, merged)
		}
		if diff := cmp.Diff(want, got, sameDeployment); diff != "" {
			r.Errorf("result differs from docker compose (-want +got):\n%s\n%s\nof\n%s%s", diff, merged, one, fsys["more.yaml"])
		}
	})
}

// TestComposeFilesRefused checks the positions of problems in include and extends, and their
// limits.
func TestComposeFilesRefused(t *testing.T) {
	many := func(n int, format string) (out string) {
		for i := range n {
			out += fmt.Sprintf(format, i, i+1)
		}
		return out
	}
	for name, test := range map[string]struct {
		files fstest.MapFS
		want  string
	}{
		"no such file": {files("compose.yaml", "include: [a.yaml]\nservices: {a: {image: 'a:1'}}"), `compose.yaml:1: include[0]: "a.yaml": no such file`},
		"outside":      {files("compose.yaml", "services:\n  a:\n    extends: {file: ../other/compose.yaml, service: a}"), `compose.yaml:3: services.a.extends.file: refused, not planned: "../other/compose.yaml" is outside`},
		"outside of a folder below": {files("compose.yaml", "include: [a/a.yaml]", "a/a.yaml", "services:\n  a:\n    image: a:1\n    env_file: ../../x.env"),
			`a/a.yaml:4: services.a.env_file: refused, not planned: "../x.env" is outside`},
		"an address": {files("compose.yaml", "include: ['https://example.com/x.git']\nservices: {a: {image: 'a:1'}}"), "files outside of the deployment's folder are never read"},
		"itself":     {files("compose.yaml", "include: [a.yaml]\nservices: {a: {image: 'a:1'}}", "a.yaml", "include: [compose.yaml]"), `a.yaml:1: include[0]: the file includes itself: "compose.yaml → a.yaml → compose.yaml"`},
		"each other": {files("compose.yaml", "services:\n  a: {extends: b}\n  b: {extends: a}"), "compose.yaml:3: services.b.extends: services extend each other"},
		"by files":   {files("compose.yaml", "services: {a: {extends: {file: a.yaml, service: a}}}", "a.yaml", "services: {a: {extends: {file: a.yaml, service: a}}}"), "services extend each other"},
		"no such service": {files("compose.yaml", "services:\n  a:\n    extends: {file: a.yaml, service: b}", "a.yaml", "services: {a: {image: 'a:1'}}"),
			`compose.yaml:3: services.a.extends: there is no service "b" in a.yaml`},
		"of another kind": {files(OverlayFile, "files: [a.yaml, b.yaml]", "a.yaml", "services:\n  a:\n    image: a:1\n    cap_drop: [ALL]", "b.yaml", "services:\n  a:\n    cap_drop: {ALL: 1}"),
			"b.yaml:3: services.a.cap_drop: has a different type than in deployments/shop/a.yaml:4"},
		"in the base":        {files("compose.yaml", "services: {a: {extends: {file: a.yaml, service: a}}}", "a.yaml", "services:\n  a:\n    image: a:1\n    nonsense: 1"), "a.yaml:4: services.a.nonsense: unknown field"},
		"a file of the list": {files(OverlayFile, "files:\n  - a.yaml"), `jaco.yaml:2: files[0]: "a.yaml": no such file`},
		"no list":            {files(OverlayFile, "files: []"), "at least one file"},
		"another's data": {files("compose.yaml", "include: [a.yaml]\nservices: {a: {image: 'a:1'}}", "a.yaml", "services: {b: {image: 'b:1', volumes: ['x:/x']}}\nvolumes:\n  x: {x-jaco-from: other/x}"),
			"a.yaml:3: volumes.x.x-jaco-from: must be in compose.yaml itself"},
		"too many files": {files("compose.yaml", "include: ["+strings.Repeat("a.yaml, ", MaxComposeFiles)+"]\nservices: {a: {image: 'a:1'}}", "a.yaml", "services: {b: {image: 'b:1'}}"), "limit of 100 compose files"},
		"too much":       {files("compose.yaml", "services:\n  s0: {image: 'a:1', labels: {"+many(4000, "a%d: '%d', ")+"}}\n"+many(60, "  s%[2]d: {extends: s%[1]d}\n")), "limit of 100000 YAML nodes, counting a service each time it is extended"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := CompileWith(test.files, "shop", "deployments/shop", Options{Ungated: true})
			wantProblem(t, err, test.want)
		})
	}
}

// sameDeployment ignores the fields that depend on how the files are arranged.
var sameDeployment = cmp.Options{
	cmpopts.IgnoreFields(Deployment{}, "Ignored", "Needs", "Risks", "Size", "Project", "Settings"),
	cmpopts.EquateComparable(netip.Addr{}),
}
