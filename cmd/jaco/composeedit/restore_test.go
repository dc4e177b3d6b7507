package composeedit

import (
	"maps"
	"strings"
	"testing"
)

const (
	value    = `{backup: "2026-12-19T03:15:02", exact: true, from: main}`
	services = "services:\n  db: {image: 'db:1',   volumes: ['data:/data', 'logs:/logs']}  # untouched\n\n"
)

// files builds a folder from pairs of path and text. In a text, SERVICES and VALUE stand for the constants.
func files(pairs ...string) Files {
	all := Files{}
	for i := 0; i < len(pairs); i += 2 {
		all[pairs[i]] = []byte(strings.NewReplacer("SERVICES", services, "VALUE", value).Replace(pairs[i+1]))
	}
	return all
}

func restoreData(remove ...string) *Restore {
	return &Restore{Deployment: "shop", Prefix: "deployments/shop", Volumes: []Volume{{Name: "data", Value: value, Remove: remove}}}
}

func compose(text string) Files { return files("compose.yaml", "SERVICES"+text) }

var editCases = map[string]struct {
	environment    string
	remove         []string
	before, change Files
}{
	"block style": {
		before: compose("volumes:\n  # orders\n  data:\n    x-jaco-backup: { schedule: '0 3 * * *' }  # nightly\n\n  # access log\n  logs:\n"),
		change: compose("volumes:\n  # orders\n  data:\n    x-jaco-backup: { schedule: '0 3 * * *' }  # nightly\n    x-jaco-restore: VALUE\n\n  # access log\n  logs:\n"),
	},
	"no settings and no final newline": {
		before: compose("volumes:\n  logs:\n  data: # orders"),
		change: compose("volumes:\n  logs:\n  data: # orders\n    x-jaco-restore: VALUE\n"),
	},
	"an earlier restore and a lost node": {
		remove: []string{"x-jaco-node"},
		before: compose("volumes:\n  data:\n    # first recovery\n    x-jaco-restore: # keep\n      backup: latest\n      from: nas\n    # fast disk\n    x-jaco-node: n3\n  logs:\n    x-jaco-node: n3\n"),
		change: compose("volumes:\n  data:\n    # first recovery\n    x-jaco-restore: VALUE # keep\n    # fast disk\n  logs: {}\n"),
	},
	"only a lost node": {
		remove: []string{"x-jaco-home"},
		before: compose("volumes:\n  data:\n    x-jaco-home: n3\n  logs:\n"),
		change: compose("volumes:\n  data:\n    x-jaco-restore: VALUE\n  logs:\n"),
	},
	"flow style": {
		remove: []string{"x-jaco-home"},
		before: compose("# data\nvolumes: {data: {x-jaco-home: n3, x-jaco-restore: latest}, logs: } # both\n# end\n"),
		change: compose("# data\nvolumes: {data: {x-jaco-restore: VALUE}, logs: null} # both\n# end\n"),
	},
	"JSON": {
		before: files("compose.yaml", "# top\n"+`{"services": {"db": {"image": "db:1", "volumes": ["data:/data"]}}, "volumes": {"data": {}}}`),
		change: files("compose.yaml", "# top\n"+`{"services": {"db": {"image": "db:1", "volumes": ["data:/data"]}}, "volumes": {"data": {x-jaco-restore: VALUE}}}`+"\n"),
	},
	"CRLF and four spaces": {
		before: files("compose.yaml", "services:\r\n    db: {image: 'db:1', volumes: ['data:/data']}\r\nvolumes:\r\n    data:\r\n"),
		change: files("compose.yaml", "services:\r\n    db: {image: 'db:1', volumes: ['data:/data']}\r\nvolumes:\r\n    data:\r\n        x-jaco-restore: VALUE\r\n"),
	},
	"an alias": {
		remove: []string{"x-jaco-node"},
		before: compose("volumes:\n  logs: &both {x-jaco-node: n3, x-jaco-restore: latest}\n  data: *both\n"),
		change: compose("volumes:\n  logs:\n    <<: &both {x-jaco-node: n3, x-jaco-restore: latest}\n    x-jaco-node: !reset null\n  data:\n    <<: *both\n    x-jaco-restore: !override VALUE\n    x-jaco-node: !reset null\n"),
	},
	"an anchor": {
		before: compose("volumes:\n  data: &both\n    labels: {a: b} # shared\n  logs: *both\n"),
		change: compose("volumes:\n  data:\n    <<: &both\n      labels: {a: b} # shared\n    x-jaco-restore: VALUE\n  logs: *both\n"),
	},
	"an anchor on the earlier restore": {
		before: compose("volumes:\n  data:\n    x-jaco-restore: &when latest\n  logs:\n    x-jaco-restore: *when\n"),
		change: compose("volumes:\n  data:\n    x-jaco-restore: VALUE\n  logs:\n    x-jaco-restore: latest\n"),
	},
	"merged volumes": {
		before: compose("x-all: &all {data: {labels: {a: b}}, logs: {}}\nvolumes:\n  <<: *all\n"),
		change: compose("x-all: &all {data: {labels: {a: b}}, logs: {}}\nvolumes:\n  <<: *all\n  data: {labels: {a: b}, x-jaco-restore: VALUE}\n"),
	},
	"include": {
		before: files("compose.yaml", "include: [db/db.yaml]\n", "db/db.yaml", "SERVICESvolumes: {data: {}, logs: {}}\n"),
		change: files("db/db.yaml", "SERVICESvolumes: {data: {x-jaco-restore: VALUE}, logs: {}}\n"),
	},
	"files": {
		before: files("jaco.yaml", "files: [a.yaml, b.yaml, c.yaml]\n", "a.yaml", "SERVICESvolumes: {data: {x-jaco-restore: {backup: latest, volume: shop/old}}, logs: {}}\n",
			"b.yaml", "volumes:\n  data:\n    labels: {a: b}\n", "c.yaml", "services: {db: {user: '1'}}\n"),
		change: files("b.yaml", "volumes:\n  data:\n    labels: {a: b}\n    x-jaco-restore: !override VALUE\n"),
	},
	"an environment without files": {
		environment: "prod", remove: []string{"x-jaco-node"},
		before: files("compose.yaml", "SERVICESvolumes: {data: {x-jaco-node: n3}, logs: {x-jaco-node: n3}}\n", "env/prod/.gitkeep", ""),
		change: files("env/prod/jaco.yaml", "files: [compose.yaml, override.yaml]\n",
			"env/prod/override.yaml", "volumes:\n  data:\n    x-jaco-restore: !override VALUE\n    x-jaco-node: !reset null\n  logs:\n    x-jaco-node: !reset null\n"),
	},
	"an environment that lists shared files": {
		environment: "prod",
		before: files("compose.yaml", "SERVICES", "override.yaml", "volumes: {data: {}, logs: {}}\n",
			"env/prod/jaco.yaml", "files:\n  - compose.yaml # first\n  - override.yaml\n"),
		change: files("env/prod/jaco.yaml", "files:\n  - compose.yaml # first\n  - override.yaml\n  - override-2.yaml\n",
			"env/prod/override-2.yaml", "volumes:\n  data:\n    x-jaco-restore: VALUE\n"),
	},
	"an environment with an override file": {
		environment: "prod",
		before:      files("compose.yaml", "SERVICESvolumes: {data: {}, logs: {}}\n", "jaco.yaml", "files: [compose.yaml, own.yaml]\n", "env/prod/own.yaml", "# nothing yet\n"),
		change:      files("env/prod/own.yaml", "# nothing yet\nvolumes:\n  data:\n    x-jaco-restore: VALUE\n"),
	},
}

func TestApply(t *testing.T) {
	for name, c := range editCases {
		t.Run(name, func(t *testing.T) {
			r := restoreData(c.remove...)
			r.Environment = c.environment
			want := maps.Clone(c.before)
			maps.Copy(want, c.change)
			got, err := r.Apply(c.before)
			if err != nil || len(got) != len(want) {
				t.Fatalf("got %d files, want %d; error: %v", len(got), len(want), err)
			}
			again, err := r.Apply(got)
			for path, text := range want {
				if string(got[path]) != string(text) {
					t.Errorf("%s:\n%s\nwant:\n%s", path, got[path], text)
				}
				if err != nil || string(again[path]) != string(got[path]) {
					t.Errorf("a second edit changed %s:\n%s\nerror: %v", path, again[path], err)
				}
			}
		})
	}
}

func TestApplyRefuses(t *testing.T) {
	for want, before := range map[string]Files{
		"mount a volume data":           files("compose.yaml", "services: {db: {image: 'db:1'}}\nvolumes: {data: {}}\n"),
		"deployments/shop/compose.yaml": files("compose.yaml", "services: [\n"),
		"cannot be combined with name":  compose("volumes: {data: {name: other}, logs: {}}\n"),
	} {
		if _, err := restoreData().Apply(before); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error = %v, want %q", err, want)
		}
	}
}

// FuzzApply checks that no compose file causes a panic, or an edit without the restore.
func FuzzApply(f *testing.F) {
	for _, c := range editCases {
		f.Add(c.before["compose.yaml"])
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		got, err := restoreData("x-jaco-node").Apply(Files{"compose.yaml": text})
		if err == nil && !strings.Contains(string(got["compose.yaml"]), "2026-12-19T03:15:02") {
			t.Errorf("the restore is missing:\n%s", got["compose.yaml"])
		}
	})
}
