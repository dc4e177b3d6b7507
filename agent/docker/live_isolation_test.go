package docker

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/client"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/desired"
)

// TestLiveIsolation requests every feature that needs a privilege, and inspects the resulting
// containers.
func TestLiveIsolation(t *testing.T) {
	e := live(t)
	spec := e.spec("bare")
	dir := t.TempDir()
	spec.Container.Mounts = []desired.Mount{{Kind: desired.BindMount, Source: dir, Target: "/host", ReadOnly: true, Propagation: "private"}}
	spec.Container.Isolation = desired.Isolation{
		CapAdd: []string{"SYS_TIME"}, SecurityOpt: []string{"no-new-privileges=true", "seccomp=unconfined"},
		Devices: []desired.Device{{Source: "/dev/null", Target: "/dev/planned", Permissions: "r"}},
		Network: desired.HostNetwork, HostPID: true, HostIPC: true, HostUTS: true, HostUsers: true,
	}
	spec.Privileges = []string{
		"bind:" + dir, "cap:SYS_TIME", "security_opt", "devices", "network_mode:host", "pid:host", "ipc:host", "uts:host", "userns_mode:host",
	}
	c := e.run(t, spec)
	if len(c.Networks) != 1 || c.Status != engine.StatusRunning {
		t.Errorf("running container: %+v", c)
	}
	if _, ok := c.Networks[string(desired.HostNetwork)]; !ok {
		t.Errorf("the node's network is shown as %v", c.Networks)
	}
	seen, err := e.api().ContainerInspect(t.Context(), c.ID, client.ContainerInspectOptions{})
	if err != nil {
		t.Fatal(err)
	}
	h := seen.Container.HostConfig
	if !h.NetworkMode.IsHost() || !h.PidMode.IsHost() || !h.IpcMode.IsHost() || !h.UTSMode.IsHost() || !h.UsernsMode.IsHost() || h.Privileged ||
		len(h.CapAdd) != 1 || strings.TrimPrefix(h.CapAdd[0], "CAP_") != "SYS_TIME" ||
		!slices.Contains(h.SecurityOpt, "no-new-privileges=true") || !slices.Contains(h.SecurityOpt, "seccomp=unconfined") ||
		len(h.Devices) != 1 || h.Devices[0].PathOnHost != "/dev/null" || h.Devices[0].CgroupPermissions != "r" {
		t.Errorf("the engine made %+v", h)
	}
	if m := seen.Container.Mounts; len(m) != 1 || m[0].Type != "bind" || m[0].Source != dir || m[0].RW || m[0].Propagation != "private" {
		t.Errorf("mounts %+v", m)
	}

	alone := e.spec("alone")
	alone.Container.Isolation.Network = desired.NoNetwork
	if c := e.run(t, alone); len(c.Networks) != 1 || c.Networks[string(desired.NoNetwork)].IsValid() {
		t.Errorf("without a network: %+v", c.Networks)
	}
	whole := e.spec("whole")
	whole.Container.Isolation.Privileged = true
	whole.Privileges = append(whole.Privileges, "privileged")
	// Do not start the container, because the test environment's engine may lack capabilities.
	id, err := e.Create(t.Context(), whole)
	if err != nil {
		t.Fatal(err)
	}
	if seen, err = e.api().ContainerInspect(t.Context(), id, client.ContainerInspectOptions{}); err != nil || !seen.Container.HostConfig.Privileged {
		t.Errorf("privileged: %v, %+v", err, seen.Container.HostConfig)
	}

	missing := e.spec("missing")
	missing.Privileges = append(missing.Privileges, "bind:"+dir+"/nothing")
	missing.Container.Mounts = []desired.Mount{{Kind: desired.BindMount, Source: dir + "/nothing", Target: "/host", MustExist: true}}
	_, err = e.Create(t.Context(), missing)
	if err == nil || errors.Is(err, engine.ErrUnavailable) || !strings.Contains(err.Error(), "nothing") {
		t.Errorf("a path that is not there: %v", err)
	}
	missing.Container.Mounts[0].MustExist = false
	e.run(t, missing)
	if info, err := os.Stat(dir + "/nothing"); err != nil || !info.IsDir() {
		t.Errorf("a path that must be created: %v", err)
	}
}

// TestLiveExternalResources checks that external networks and volumes are looked up but never
// created, and that a volume is removed only when no container uses it.
func TestLiveExternalResources(t *testing.T) {
	e := live(t)
	ctx := t.Context()
	for _, name := range []string{"none", "n"} { // a short name could match the prefix of an ID
		if err := e.FindNetwork(ctx, e.name(name)); !errors.Is(err, engine.ErrNotFound) {
			t.Errorf("an external network that is not there: %v", err)
		}
	}
	if err := e.EnsureVolume(ctx, engine.Volume{Name: e.name("none"), External: true}); !errors.Is(err, engine.ErrNotFound) {
		t.Errorf("an external volume that is not there: %v", err)
	}
	if err := e.FindNetwork(ctx, "bridge"); err != nil {
		t.Errorf("an external network that is there: %v", err)
	}
	volume := engine.Volume{Name: e.name("data"), Labels: map[string]string{engine.LabelCluster: e.cluster, engine.LabelVolume: "data"}}
	if err := e.EnsureVolume(ctx, volume); err != nil {
		t.Fatal(err)
	}
	if err := e.EnsureVolume(ctx, engine.Volume{Name: volume.Name, External: true}); err != nil {
		t.Errorf("an external volume that is there: %v", err)
	}
	listed, err := e.ListVolumes(ctx)
	if err != nil || len(listed) != 1 || listed[0].Name != volume.Name || listed[0].Labels[engine.LabelVolume] != "data" {
		t.Errorf("volumes %+v, %v", listed, err)
	}
	spec := e.spec("user")
	spec.Volumes = map[string]string{"data": volume.Name}
	spec.Container.Mounts = []desired.Mount{{Kind: desired.VolumeMount, Volume: "data", Target: "/data"}}
	c := e.run(t, spec)
	if err := e.RemoveVolume(ctx, volume.Name); !errors.Is(err, engine.ErrConflict) {
		t.Errorf("a volume in use: %v", err)
	}
	if err := e.Destroy(ctx, c.ID); err != nil {
		t.Fatal(err)
	}
	for range 2 { // the second call finds the volume already removed
		if err := e.RemoveVolume(ctx, volume.Name); err != nil {
			t.Errorf("remove the volume: %v", err)
		}
	}
	if listed, err := e.ListVolumes(ctx); err != nil || len(listed) != 0 {
		t.Errorf("left: %+v, %v", listed, err)
	}
}
