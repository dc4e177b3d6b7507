package guard

import (
	"cmp"
	"errors"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"
)

type host = container.HostConfig

func create(h host) func(*Grant) error {
	h.NetworkMode = cmp.Or(h.NetworkMode, "jaco_shop_default")
	return func(g *Grant) error { return g.CheckCreate(client.ContainerCreateOptions{HostConfig: &h}) }
}

func bind(source string, readOnly bool) func(*Grant) error {
	return create(host{Mounts: []mount.Mount{{Type: mount.TypeBind, Source: source, Target: "/m", ReadOnly: readOnly}}})
}

func volume(name, subpath string) func(*Grant) error {
	return create(host{Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: name, Target: "/m", VolumeOptions: &mount.VolumeOptions{Subpath: subpath}}}})
}

func logging(driver, option, value string) func(*Grant) error {
	return create(host{LogConfig: container.LogConfig{Type: driver, Config: map[string]string{option: value}}})
}

func newVolume(driver string, options map[string]string) func(*Grant) error {
	return func(g *Grant) error {
		return g.CheckVolume(client.VolumeCreateOptions{Name: "jaco_shop_data", Driver: driver, DriverOpts: options})
	}
}

func grant(privileges ...string) *Grant {
	return &Grant{
		Deployment: "shop", Privileges: privileges, Sibling: "sibling",
		Files: []string{"/run/jaco/secrets/a/0"}, Roots: map[string]string{"srv": "/srv"},
	}
}

var privileged = []struct {
	privilege string
	check     func(*Grant) error
}{
	{"privileged", create(host{Privileged: true})},
	{"privileged", func(g *Grant) error { return g.CheckExec(client.ExecCreateOptions{Privileged: true}) }},
	{"cap:SYS_ADMIN", create(host{CapAdd: []string{"CHOWN", "cap_sys_admin"}})},
	{"cap:ALL", create(host{CapAdd: []string{"all"}})},
	{"security_opt", create(host{SecurityOpt: []string{"seccomp=unconfined"}})},
	{"devices", create(host{Resources: container.Resources{Devices: []container.DeviceMapping{{PathOnHost: "/dev/fuse"}}}})},
	{"devices", create(host{Resources: container.Resources{DeviceCgroupRules: []string{"c 1:3 r"}}})},
	{"devices", create(host{Resources: container.Resources{DeviceRequests: []container.DeviceRequest{{Count: -1}}}})},
	{"oom_score_adj", create(host{OomScoreAdj: -1})},
	{"pid:host", create(host{PidMode: "host"})},
	{"ipc:host", create(host{IpcMode: "host"})},
	{"uts:host", create(host{UTSMode: "host"})},
	{"userns_mode:host", create(host{UsernsMode: "host"})},
	{"network_mode:host", create(host{NetworkMode: "host"})},
	{"network:bridge", func(g *Grant) error { return g.CheckCreate(client.ContainerCreateOptions{}) }},
	{"network:proxy", create(host{NetworkMode: "proxy.jaco-2"})},
	{"network:zz-jaco_bank_web_routes", create(host{NetworkMode: "zz-jaco_bank_web_routes"})},
	{"network:jaco_shop-2_default", func(g *Grant) error { return g.CheckConnect("jaco_shop-2_default", client.NetworkConnectOptions{}) }},
	{"network:lan", func(g *Grant) error {
		return g.CheckCreate(client.ContainerCreateOptions{
			HostConfig:       &host{NetworkMode: "none"},
			NetworkingConfig: &network.NetworkingConfig{EndpointsConfig: map[string]*network.EndpointSettings{"lan": nil}},
		})
	}},
	{"runtime:kata", create(host{Runtime: "kata"})},
	{"annotation:org.systemd.property.CollectMode", create(host{Annotations: map[string]string{"org.systemd.property.CollectMode": "x"}})},
	{"annotation:cdi.k8s.io/gpu", create(host{Annotations: map[string]string{"cdi.k8s.io/gpu": "x"}})},
	{"logging:awslogs", logging("awslogs", "awslogs-group", "shop")},
	{"logging:fluentd", logging("fluentd", "tag", "shop")},
	{"logging:syslog", logging("syslog", "syslog-address", "unix:///run/log")},
	{"logging:syslog", logging("syslog", "syslog-tls-key", "/etc/ssl/node.key")},
	{"logging:gelf", logging("gelf", "gelf-address", "udp://localhost:12201")},
	{"logging:gelf", logging("gelf", "gelf-address", "udp://10.64.0.9:12201")},
	{"bind:/srv/a", bind("/srv/a", true)},
	{"bind:/srv/b", create(host{Binds: []string{"/srv/b:/m:rw,rslave"}})},
	{"bind:/etc/localtime", bind("/etc/localtime", false)},
	{"bind:/run/jaco/secrets/b/0", bind("/run/jaco/secrets/b/0", true)},
	{"bind:/srv/**", volume("srv", "a")},
	{"volume:jaco_bank_data", volume("jaco_bank_data", "")},
	{"volume:jaco-root-0123", volume("jaco-root-0123", "a")},
	{"bind:/srv/c", newVolume("", map[string]string{"type": "none", "o": "bind", "device": "/srv/c"})},
	{"volume-driver:local", newVolume("", map[string]string{"type": "none", "o": "rbind", "device": "/srv/a"})},
	{"volume-driver:rclone", newVolume("rclone", nil)},
}

func privilegesExcept(privilege string) (others []string) {
	for _, test := range privileged {
		if test.privilege != privilege {
			others = append(others, test.privilege)
		}
	}
	return others
}

// TestEachPrivilege checks that a request needs its own privilege, and that no other replaces it.
func TestEachPrivilege(t *testing.T) {
	for i, test := range privileged {
		if err := test.check(grant(test.privilege)); err != nil {
			t.Errorf("%d: with %s: %v", i, test.privilege, err)
		}
		err := test.check(grant(privilegesExcept(test.privilege)...))
		if !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), `"`+test.privilege+`"`) {
			t.Errorf("%d: without %s: %v", i, test.privilege, err)
		}
	}
}

func TestAlwaysRefused(t *testing.T) {
	for name, check := range map[string]func(*Grant) error{
		"plain bind below a pattern":     bind("/srv/x\ty", false),
		"plain bind of the pattern":      bind("/srv/**", false),
		"volume that binds the pattern":  newVolume("", map[string]string{"o": "bind", "device": "/srv/**"}),
		"unclean source":                 bind("/srv/a/../..", false),
		"root of a pattern":              volume("srv", ""),
		"root of a pattern, as a path":   volume("srv", "a/.."),
		"subpath outside the volume":     volume("jaco_shop_data", "../x"),
		"relabelled bind of a pattern":   create(host{Binds: []string{"/srv/x:/m:rw,Z"}}),
		"volume in bind syntax":          create(host{Binds: []string{"jaco_bank_data:/m:rw"}}),
		"image mount":                    create(host{Mounts: []mount.Mount{{Type: mount.TypeImage, Source: "web:1"}}}),
		"network of a foreign container": create(host{NetworkMode: "container:other"}),
		"processes of another container": create(host{PidMode: "container:sibling"}),
		"annotation of another runtime":  create(host{Runtime: "kata", Annotations: map[string]string{"team": "shop"}}),
	} {
		if err := check(grant(privilegesExcept("")...)); !errors.Is(err, ErrRefused) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestRelabel checks that only a container's own files, and host paths that are granted by their
// exact name, may be relabelled.
func TestRelabel(t *testing.T) {
	for bind, allowed := range map[string]bool{
		"/run/jaco/secrets/a/0:/m:ro,Z": true,
		"/srv/b:/m:rw,rslave,z":         true,
		"/run/jaco/secrets/a:/m:ro,Z":   false,
		"/etc/localtime:/m:ro,Z":        false,
	} {
		if err := create(host{Binds: []string{bind}})(grant("bind:/srv/b")); (err == nil) != allowed {
			t.Errorf("%s: %v, want allowed = %t", bind, err, allowed)
		}
	}
}

func TestNeedsNoPrivilege(t *testing.T) {
	for i, check := range []func(*Grant) error{
		create(host{CapAdd: []string{"CHOWN"}, SecurityOpt: []string{"no-new-privileges=true"}, OomScoreAdj: 500, Runtime: "runc"}),
		create(host{Annotations: map[string]string{"com.example.team": "shop", "org.opencontainers.image.title": "web"}}),
		create(host{NetworkMode: "none"}),
		create(host{NetworkMode: "zz-jaco_shop_web_routes"}),
		create(host{NetworkMode: "container:sibling"}),
		bind("/etc/localtime", true),
		bind("/run/jaco/secrets/a/0", true),
		volume("jaco_shop_data", "a"),
		volume("jaco-scratch_shop_data", ""),
		volume(strings.Repeat("0f", 32), ""),
		logging("gelf", "gelf-address", "udp://logs.example.com:12201"),
		newVolume("local", nil),
	} {
		if err := check(grant()); err != nil {
			t.Errorf("%d: %v", i, err)
		}
	}
}
