package config

import (
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"
)

func TestLoadConfig(t *testing.T) {
	for _, test := range []struct {
		name, file string
		check      func(Config) bool
		wantErr    string // substring of the error; "" for success
	}{
		{"empty file means defaults", "", func(c Config) bool { return reflect.DeepEqual(c, Default("host-1")) }, ""},
		{"values replace defaults", "name: n1\nlog: {format: json, level: debug}\n", func(c Config) bool {
			return c.Name == "n1" && c.Log == Log{"json", "debug"} && c.DataDir == "/var/lib/jaco"
		}, ""},
		{"part of a section keeps the rest", "log: {level: warn}\n", func(c Config) bool {
			return c.Log == Log{"auto", "warn"}
		}, ""},
		{"durations", "raft: {heartbeat: 200ms}\n", func(c Config) bool { return c.Raft.Heartbeat.Milliseconds() == 200 }, ""},
		{"unknown key is named with its line", "name: n1\ndatadir: /x\n", nil, "line 2: field datadir not found"},
		{"two documents", "name: n1\n---\nname: n2\n", nil, "more than one YAML document"},
		{"bad name", "name: Node_1\n", nil, "is not a node name"},
		{"relative directory", "data_dir: var\n", nil, "data_dir: \"var\" is not an absolute path"},
		{"public metrics address", "http_listen: 0.0.0.0:7080\n", nil, "not a loopback address"},
		{"host name as address", "advertise_address: example.com\n", nil, "not an IP address"},
		{"webhook without secret", "webhook: {listen: ':9000'}\n", nil, "needs webhook.secret_file"},
		{"unknown log format", "log: {format: xml}\n", nil, "log.format"},
		{"unknown log level", "log: {level: loud}\n", nil, "log.level"},
		{"secret files", "secret_files: {forge-token: /etc/jaco/forge-token}\n", func(c Config) bool {
			return c.SecretFiles["forge-token"] == "/etc/jaco/forge-token"
		}, ""},
		{"relative secret file", "secret_files: {forge-token: forge-token}\n", nil, "secret_files.forge-token: \"forge-token\" is not an absolute path"},
		{"bad secret name", "secret_files: {Forge Token: /x}\n", nil, "secret_files: \"Forge Token\" is not a valid secret name"},
		{"wireguard and edge", "wireguard: {mode: kernel, interface: wg-jaco, port: 5000, mtu: 1380}\nedge: {socket: /run/e.sock, start: true}\n", func(c Config) bool {
			return c.WireGuard == WireGuard{"kernel", "wg-jaco", 5000, 1380} && c.Edge == Edge{"/run/e.sock", true}
		}, ""},
		{"part of wireguard keeps the rest", "wireguard: {port: 5000}\nedge: {start: true}\n", func(c Config) bool {
			return c.WireGuard == WireGuard{"auto", "jaco0", 5000, 0} && c.Edge == Edge{"/run/jaco/edge.sock", true}
		}, ""},
		{"unknown mode", "wireguard: {mode: none}\n", nil, "wireguard.mode"},
		{"long interface", "wireguard: {interface: abcdefghijklmnop}\n", nil, "wireguard.interface: \"abcdefghijklmnop\" is not a valid interface name"},
		{"interface that is a path", "wireguard: {interface: ../wg}\n", nil, "wireguard.interface"},
		{"interface like a bridge", "wireguard: {interface: jb0}\n", nil, "reserved for JACO's bridges"},
		{"port out of range", "wireguard: {port: 65536}\n", nil, "wireguard.port"},
		{"no port", "wireguard: {port: 0}\n", nil, "wireguard.port"},
		{"tiny MTU", "wireguard: {mtu: 500}\n", nil, "wireguard.mtu"},
		{"relative edge socket", "edge: {socket: edge.sock}\n", nil, "edge.socket: \"edge.sock\" is not an absolute path"},
		{"one socket for both", "socket: /run/a\nedge: {socket: /run/./a}\n", nil, "the two must differ"},
		{"ingress", "ingress: {acme_roots: /etc/jaco/roots.pem, access_log: true}\n", func(c Config) bool {
			return c.Ingress == Ingress{ACMERoots: "/etc/jaco/roots.pem", AccessLog: true}
		}, ""},
		{"relative roots", "ingress: {acme_roots: roots.pem}\n", nil, "ingress.acme_roots: \"roots.pem\" is not an absolute path"},
		{"not YAML", "name: [\n", nil, "jacod.yaml"},
	} {
		t.Run(test.name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "jacod.yaml")
			if err := os.WriteFile(path, []byte(test.file), 0o600); err != nil {
				t.Fatal(err)
			}
			config, err := readSettings(path, "host-1", true)
			if test.wantErr != "" {
				if err == nil || !strings.Contains(err.Error(), test.wantErr) {
					t.Fatalf("error is %v, want one with %q", err, test.wantErr)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if !test.check(config) {
				t.Errorf("loaded %+v", config)
			}
		})
	}
}

// TestPackagedConfig loads the file that the packages install, both as shipped and with all its
// settings uncommented.
func TestPackagedConfig(t *testing.T) {
	packaged := filepath.Join("..", "..", "..", "build", "package", "jacod.yaml")
	want := Default("host-1")
	if config, err := readSettings(packaged, "host-1", false); err != nil || !reflect.DeepEqual(config, want) {
		t.Errorf("the packaged file gives %+v, %v; want the defaults", config, err)
	}
	text, err := os.ReadFile(packaged)
	check(t, err)
	setting := regexp.MustCompile(`(?m)^# ((?:  )?[a-z_]+:)`)
	path := filepath.Join(t.TempDir(), "jacod.yaml")
	check(t, os.WriteFile(path, setting.ReplaceAll(text, []byte("$1")), 0o600))
	config, err := readSettings(path, "host-1", true)
	check(t, err)
	want.Name, want.AdvertiseAddress, want.Webhook = "node-1", "10.0.0.5", Webhook{Listen: ":9000", SecretFile: "/etc/jaco/webhook.secret"}
	if !reflect.DeepEqual(config, want) {
		t.Errorf("the uncommented settings give\n%+v\nwant\n%+v", config, want)
	}
}

func TestLoadConfigMissingFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "none.yaml")
	config, err := readSettings(path, "host-1", false)
	if err != nil || !reflect.DeepEqual(config, Default("host-1")) {
		t.Errorf("a missing file gave %+v, %v; want the defaults", config, err)
	}
	if _, err := readSettings(path, "host-1", true); err == nil {
		t.Error("a missing file that the operator named was accepted")
	}
}
