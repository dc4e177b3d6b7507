package docker

import (
	"encoding/json"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"

	"github.com/jaco-sh/jaco/agent/docker/request"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/desired"
)

// unmapped lists the fields of desired.Container that are not sent to the engine, each with the
// reason.
var unmapped = map[string]string{
	"PullPolicy":               "the agent pulls before it creates",
	"Resources.CPUReservation": "the scheduler places by it; the engine knows no reservation of cores",
	"Networks.Network":         "ContainerSpec.Networks carries the engine's names",
	"Networks.Aliases":         "the mesh's DNS answers them; ContainerSpec.Networks carries those of external networks",
	"Mounts.Files.Path":        "ContainerSpec.Files carries the path of what the agent wrote",
	"Mounts.Files.Data":        "likewise",
	"Mounts.Files.Mode":        "the file has it",
	"Mounts.Files.UID":         "likewise",
	"Mounts.Files.GID":         "likewise",
	"PostStart.Command":        "the agent runs it",
	"PostStart.User":           "likewise",
	"PostStart.WorkingDir":     "likewise",
	"PostStart.Environment":    "likewise",
	"PostStart.Privileged":     "likewise",
	"PreStop.Command":          "likewise",
	"PreStop.User":             "likewise",
	"PreStop.WorkingDir":       "likewise",
	"PreStop.Environment":      "likewise",
	"PreStop.Privileged":       "likewise",
	"Secrets.Name":             "a name of the file",
	"Secrets.File.Path":        "likewise",
	"Secrets.File.Data":        "ContainerSpec.Secrets carries the path of what the agent decrypted",
	"Secrets.Target":           "ContainerSpec.Secrets carries it",
	"Secrets.UID":              "the file has it",
	"Secrets.GID":              "likewise",
	"Secrets.Mode":             "likewise",

	"SecretEnvironment.File.SharedPath": "only for the spec hash",
	"SecretEnvironment.File.Digest":     "only the spec hash uses it",
	"Secrets.File.SharedPath":           "only for the spec hash",
	"Secrets.File.Digest":               "only the spec hash uses it",
	"SecretEnvironment.File.Path":       "a name of the file",
	"SecretEnvironment.File.Data":       "ContainerSpec.Container.Environment carries what the agent decrypted",
	"SecretEnvironment.Names":           "likewise",
}

// base returns a container in which changing any single field has an effect.
func base(kind desired.MountKind) desired.Container {
	return desired.Container{
		Image:       "web:1",
		Healthcheck: &desired.Healthcheck{Test: []string{"CMD", "true"}},
		Ports:       []desired.Port{{Container: 80, Protocol: "tcp"}},
		Mounts:      []desired.Mount{{Kind: kind, Volume: "data", Target: "/data", Files: []desired.File{{}}}},
		Resources:   desired.Resources{Disks: []desired.Disk{{Path: "/dev/sda", Weight: 100}}},
		Networks:    []desired.Attachment{{Network: "default"}},
		Ulimits:     []desired.Ulimit{{Name: "nofile"}},
		Isolation:   desired.Isolation{Devices: []desired.Device{{Source: "/dev/kvm"}}, Accelerators: []desired.Accelerator{{}}},

		PostStart:         []desired.Hook{{}},
		PreStop:           []desired.Hook{{}},
		Secrets:           []desired.Secret{{Name: "db"}},
		SecretEnvironment: []desired.SecretEnvironment{{}},
	}
}

// rendered returns the create request for c in its wire form.
func rendered(t *testing.T, c desired.Container) string {
	t.Helper()
	options, err := request.Create(engine.ContainerSpec{
		Name: "x", Container: c, Volumes: map[string]string{"data": "jaco_shop_data"},
	})
	if err != nil {
		t.Fatal(err)
	}
	out, err := json.Marshal(container.CreateRequest{
		Config: options.Config, HostConfig: options.HostConfig, NetworkingConfig: options.NetworkingConfig,
	})
	if err != nil {
		t.Fatal(err)
	}
	return string(out)
}

// TestEveryFieldIsMapped changes each field of desired.Container in turn, and checks that the
// create request changes too. Otherwise JACO would silently ignore the field.
func TestEveryFieldIsMapped(t *testing.T) {
	used := map[string]bool{}
	for _, path := range fieldPaths(reflect.TypeFor[desired.Container](), "") {
		seen := false
		for _, kind := range []desired.MountKind{desired.VolumeMount, desired.TmpfsMount, desired.BindMount} {
			before, after := base(kind), base(kind)
			change(t, reflect.ValueOf(&after).Elem(), strings.Split(path, "."))
			seen = seen || rendered(t, before) != rendered(t, after)
		}
		reason, excused := unmapped[path]
		used[path] = true
		switch {
		case !seen && !excused:
			t.Errorf("desired.Container.%s is not mapped: map it in request.Create, or name it in unmapped with the reason", path)
		case seen && excused:
			t.Errorf("desired.Container.%s is mapped, but listed as unmapped (%s)", path, reason)
		}
	}
	for path := range unmapped {
		if !used[path] {
			t.Errorf("unmapped names %s, which does not exist", path)
		}
	}
}

// fieldPaths lists the leaves of a struct, through pointers and slices.
func fieldPaths(typ reflect.Type, prefix string) (paths []string) {
	for f := range typ.Fields() {
		elem := f.Type
		for elem.Kind() == reflect.Pointer || elem.Kind() == reflect.Slice {
			elem = elem.Elem()
		}
		if slices.Contains([]string{"SecretValues", "SecretFields", "SecretSources", "Secrets.Value"}, prefix+f.Name) {
			continue // the agent resolves them, and SecretText is recursive
		}
		if f.Name == "NodeCheck" {
			continue // the agent makes the check
		}
		if elem.Kind() == reflect.Struct && elem != reflect.TypeFor[netip.Addr]() {
			paths = append(paths, fieldPaths(elem, prefix+f.Name+".")...)
		} else {
			paths = append(paths, prefix+f.Name)
		}
	}
	return paths
}

// change sets the field at path to a different value.
func change(t *testing.T, v reflect.Value, path []string) {
	t.Helper()
	if len(path) == 1 && v.Kind() == reflect.Struct && v.FieldByName(path[0]).Type() == reflect.TypeFor[[]netip.Addr]() {
		v.FieldByName(path[0]).Set(reflect.ValueOf([]netip.Addr{netip.IPv4Unspecified()}))
		return
	}
	for v.Kind() == reflect.Pointer || v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct {
		if v.Kind() == reflect.Pointer {
			v = v.Elem()
		} else {
			v = v.Index(0)
		}
	}
	if len(path) > 0 {
		change(t, v.FieldByName(path[0]), path[1:])
		return
	}
	switch v.Kind() {
	case reflect.String:
		// Use a valid address, because one of the string fields requires that.
		v.SetString(netip.IPv4Unspecified().String())
	case reflect.Bool:
		v.SetBool(!v.Bool())
	case reflect.Int, reflect.Int64:
		v.SetInt(v.Int() + int64(7*time.Second))
	case reflect.Uint16, reflect.Uint32:
		v.SetUint(v.Uint() + 7)
	case reflect.Slice:
		v.Set(reflect.ValueOf([]string{"changed"}))
	case reflect.Map:
		v.Set(reflect.ValueOf(map[string]string{"changed": "yes"}))
	default:
		t.Fatalf("a field of kind %s: teach this test to change it", v.Kind())
	}
}

func TestCreateOptions(t *testing.T) {
	spec := engine.ContainerSpec{
		Name:   "jaco_shop_web_1_abc",
		Labels: map[string]string{engine.LabelCluster: "c0ffee"},
		Container: desired.Container{
			Image:       "web:1",
			Environment: map[string]string{"B": "2", "A": "1"},
			Labels:      map[string]string{"team": "shop", engine.LabelCluster: "forged"},
			Ports: []desired.Port{
				{Host: 8080, Container: 80, Protocol: "tcp", HostIP: "127.0.0.1"},
				{Host: 8081, Container: 80, Protocol: "tcp"},
				{Container: 53, Protocol: "udp"},
			},
			StopGrace: 1500 * time.Millisecond,
		},
		Networks: []desired.Attachment{{Network: "jaco_shop_a", Aliases: []string{"web"}}, {Network: "jaco_shop_b"}},
	}
	o, err := request.Create(spec)
	if err != nil {
		t.Fatal(err)
	}
	if got := o.Config.Labels; got[engine.LabelCluster] != "c0ffee" || got["team"] != "shop" {
		t.Errorf("labels %v: JACO's must win and the user's must stay", got)
	}
	if !slices.Equal(o.Config.Env, []string{"A=1", "B=2"}) {
		t.Errorf("environment %v, want it sorted", o.Config.Env)
	}
	if *o.Config.StopTimeout != 2 {
		t.Errorf("stop timeout %d s, want 1.5 s rounded up", *o.Config.StopTimeout)
	}
	if o.HostConfig.RestartPolicy.Name != "no" || o.HostConfig.AutoRemove {
		t.Errorf("restart policy %+v: the engine must neither restart nor remove by itself", o.HostConfig.RestartPolicy)
	}
	tcp := o.HostConfig.PortBindings[network.MustParsePort("80/tcp")]
	if len(tcp) != 2 || tcp[0].HostPort != "8080" || tcp[0].HostIP != netip.MustParseAddr("127.0.0.1") || tcp[1].HostIP.IsValid() {
		t.Errorf("bindings of 80/tcp: %v", tcp)
	}
	if udp := o.HostConfig.PortBindings[network.MustParsePort("53/udp")]; len(udp) != 1 || udp[0].HostPort != "" {
		t.Errorf("bindings of 53/udp: %v, want a port of the engine's choice", udp)
	}
	if n := len(o.NetworkingConfig.EndpointsConfig); n != 1 || o.HostConfig.NetworkMode != "jaco_shop_a" {
		t.Errorf("%d networks at creation, mode %s: old engines take one", n, o.HostConfig.NetworkMode)
	}
	if diff := cmp.Diff(container.LogConfig{Type: "json-file", Config: map[string]string{"max-size": "10m", "max-file": "3"}},
		o.HostConfig.LogConfig); diff != "" {
		t.Errorf("log config (-want +got):\n%s", diff)
	}
	if o.Config.Healthcheck != nil || o.Config.Cmd != nil || o.Config.Entrypoint != nil || o.HostConfig.Init != nil {
		t.Error("unset fields must keep the defaults of the image or the engine")
	}
}

func TestCreateOptionsRefusesBadPorts(t *testing.T) {
	for _, p := range []desired.Port{
		{Container: 80, Protocol: "tcp", HostIP: "localhost"},
		{Container: 80, Protocol: "tcp", HostIP: "10.0.0.256"},
	} {
		_, err := request.Create(engine.ContainerSpec{Container: desired.Container{Ports: []desired.Port{p}}})
		if err == nil || !strings.Contains(err.Error(), "port 80/tcp") {
			t.Errorf("%+v: error %v, want one that names the port", p, err)
		}
	}
}

func TestContainerFromInspect(t *testing.T) {
	grace := 3
	in := container.InspectResponse{
		ID: "id", Name: "/jaco_x", Image: "sha256:i",
		Config: &container.Config{Labels: map[string]string{"a": "b"}, StopTimeout: &grace},
		State: &container.State{
			Status: container.StateRunning, StartedAt: "2026-11-23T12:00:00.5Z",
			Health: &container.Health{Status: container.Unhealthy, FailingStreak: 3, Log: []*container.HealthcheckResult{
				{ExitCode: 1, Output: "refused"}, {ExitCode: 0, Output: "fine"},
			}},
		},
		NetworkSettings: &container.NetworkSettings{Networks: map[string]*network.EndpointSettings{
			"n": {IPAddress: netip.MustParseAddr("10.0.0.2")}, "m": nil,
		}},
	}
	want := engine.Container{
		ID: "id", Name: "jaco_x", ImageID: "sha256:i", Labels: map[string]string{"a": "b"},
		Status: engine.StatusRunning, Health: engine.HealthUnhealthy, HealthOutput: "refused",
		StartedAt: time.Date(2026, 11, 23, 12, 0, 0, 5e8, time.UTC),
		Networks:  map[string]netip.Addr{"n": netip.MustParseAddr("10.0.0.2"), "m": {}},
		StopGrace: 3 * time.Second,
	}
	want.HealthDue = want.StartedAt.Add(defaultInterval + maxCheckTime)
	if diff := cmp.Diff(want, containerFromInspect(in), cmp.Comparer(func(a, b netip.Addr) bool { return a == b })); diff != "" {
		t.Errorf("observed (-want +got):\n%s", diff)
	}
	last := time.Date(2026, 11, 23, 12, 1, 0, 0, time.UTC)
	in.Config.Healthcheck = &container.HealthConfig{Interval: 2 * time.Second, Timeout: time.Second}
	in.State.Health.Log[1].End = last
	if due := containerFromInspect(in).HealthDue; !due.Equal(last.Add(3 * time.Second)) {
		t.Errorf("next answer due at %v, want an interval and a timeout after the last", due)
	}
	in.State.Health.Log = nil
	if due := containerFromInspect(in).HealthDue; !due.Equal(want.StartedAt.Add(3 * time.Second)) {
		t.Errorf("first answer due at %v, want an interval and a timeout after the start", due)
	}
	in.State.Status, in.State.FinishedAt = container.StateExited, "2026-11-23T12:00:07Z"
	if ended := containerFromInspect(in).EndedAt; !ended.Equal(time.Date(2026, 11, 23, 12, 0, 7, 0, time.UTC)) {
		t.Errorf("it ended at %v", ended)
	}
	never := containerFromInspect(container.InspectResponse{State: &container.State{Status: container.StateCreated, StartedAt: "0001-01-01T00:00:00Z"}})
	if !never.StartedAt.IsZero() || never.Status != engine.StatusCreated || never.StopGrace != defaultGrace {
		t.Errorf("a container that never ran: %+v", never)
	}
	if bare := containerFromInspect(container.InspectResponse{}); bare.Status != "" || bare.Networks == nil {
		t.Errorf("an empty response: %+v", bare)
	}
}

func TestStates(t *testing.T) {
	for in, want := range map[container.ContainerState]engine.Status{
		container.StateCreated: engine.StatusCreated, container.StateRunning: engine.StatusRunning,
		container.StatePaused: engine.StatusPaused, container.StateRestarting: engine.StatusRunning,
		container.StateRemoving: engine.StatusRemoving, container.StateDead: engine.StatusExited,
		container.StateExited: engine.StatusExited,
	} {
		if got := status(in); got != want {
			t.Errorf("state %s: %s, want %s", in, got, want)
		}
	}
}

// TestHealth checks that "unhealthy" is accepted only if enough checks failed, because the engine
// also reports it while checks are suspended.
func TestHealth(t *testing.T) {
	passed, failed := &container.HealthcheckResult{Output: "fine"}, &container.HealthcheckResult{ExitCode: 1, Output: "refused"}
	twice := &container.HealthConfig{Retries: 2}
	for name, c := range map[string]struct {
		check  *container.HealthConfig
		in     container.Health
		want   engine.Health
		output string
	}{
		"no check":                    {nil, container.Health{Status: container.NoHealthcheck}, engine.HealthNone, ""},
		"starting":                    {nil, container.Health{Status: container.Starting}, engine.HealthStarting, ""},
		"healthy":                     {nil, container.Health{Status: container.Healthy}, engine.HealthHealthy, ""},
		"failed by default":           {nil, container.Health{Status: container.Unhealthy, FailingStreak: 3, Log: []*container.HealthcheckResult{passed, failed}}, engine.HealthUnhealthy, "refused"},
		"failed as often as declared": {twice, container.Health{Status: container.Unhealthy, FailingStreak: 2, Log: []*container.HealthcheckResult{failed, nil}}, engine.HealthUnhealthy, "refused"},
		"interrupted while starting":  {twice, container.Health{Status: container.Unhealthy, FailingStreak: 1, Log: []*container.HealthcheckResult{failed}}, engine.HealthStarting, ""},
		"interrupted before a check":  {nil, container.Health{Status: container.Unhealthy}, engine.HealthStarting, ""},
		"interrupted when healthy":    {nil, container.Health{Status: container.Unhealthy, FailingStreak: 2, Log: []*container.HealthcheckResult{passed, failed, failed}}, engine.HealthHealthy, ""},
	} {
		t.Run(name, func(t *testing.T) {
			if got, output := health(c.check, &c.in); got != c.want || output != c.output {
				t.Errorf("health %s %q, want %s %q", got, output, c.want, c.output)
			}
		})
	}
}

func TestDigestOf(t *testing.T) {
	known := []string{"localhost:5000/web@sha256:a", "nginx@sha256:b"}
	for ref, want := range map[string]string{
		"localhost:5000/web:1":         "localhost:5000/web@sha256:a",
		"localhost:5000/web":           "localhost:5000/web@sha256:a",
		"docker.io/library/nginx:1.27": "nginx@sha256:b",
		"nginx@sha256:b":               "nginx@sha256:b",
		"retagged:1":                   "localhost:5000/web@sha256:a",
	} {
		if got := digestOf(ref, "sha256:id", known); got != want {
			t.Errorf("%s: %s, want %s", ref, got, want)
		}
	}
	if got := digestOf("local:1", "sha256:id", nil); got != "sha256:id" {
		t.Errorf("an image of no registry: %s, want its id", got)
	}
}

// TestResolverOptions checks that only ndots is removed from the node's options.
func TestResolverOptions(t *testing.T) {
	for node, want := range map[string][]string{
		"": nil,
		"nameserver 192.0.2.1\noptions edns0 timeout:1\n": nil,
		"options ndots:2\n": {"timeout:5"},
		"options ndots:0":   {"timeout:5"},
		"search a\noptions timeout:1 ndots:5\noptions edns0\n": {"timeout:1", "edns0"},
	} {
		if got := resolverOptions(node); !slices.Equal(got, want) || got == nil != (want == nil) {
			t.Errorf("%q: %q, want %q", node, got, want)
		}
	}
}
