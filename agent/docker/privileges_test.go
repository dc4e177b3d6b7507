package docker

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/client"

	"github.com/jaco-sh/jaco/agent/docker/guard"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/desired"
)

// TestSharedNetworkStaysInTheDeployment checks the owner of a shared network on the engine, and
// that a refused request is never sent.
func TestSharedNetworkStaysInTheDeployment(t *testing.T) {
	for owner, refused := range map[string]bool{"shop": false, "bank": true} {
		var created atomic.Bool
		e := scripted(t, func(w http.ResponseWriter, r *http.Request) {
			if strings.HasSuffix(r.URL.Path, "/create") {
				created.Store(true)
			}
			fmt.Fprintf(w, `{"Config": {"Labels": {%q: "c0ffee", %q: %q}}}`, engine.LabelCluster, engine.LabelDeployment, owner)
		})
		_, err := e.Create(t.Context(), engine.ContainerSpec{
			Deployment: "shop", Labels: map[string]string{engine.LabelJoins: "owner"}, Container: desired.Container{Image: "web:1"},
		})
		if errors.Is(err, guard.ErrRefused) != refused || created.Load() == refused {
			t.Errorf("owner %s: error %v, request sent: %v", owner, err, created.Load())
		}
	}
}

// TestExactPrivilegeOnOldEngine checks that an engine without subpaths still mounts a path that
// has an exact privilege, although a pattern also covers it.
func TestExactPrivilegeOnOldEngine(t *testing.T) {
	e := scripted(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Api-Version", "1.41")
		fmt.Fprint(w, "{}")
	})
	if _, err := e.Info(t.Context()); err != nil {
		t.Fatal(err)
	}
	root := t.TempDir()
	source := root + "/shop/media"
	spec := engine.ContainerSpec{HostRoots: map[string]string{source: root}, Privileges: []string{"bind:" + root + "/**"}, Container: desired.Container{
		Image: "web:1", Isolation: desired.Isolation{Network: desired.NoNetwork}, Mounts: []desired.Mount{{Kind: desired.BindMount, Source: source, Target: "/m"}},
	}}
	if _, err := e.Create(t.Context(), spec); err == nil || !strings.Contains(err.Error(), "needs Docker 26") {
		t.Errorf("with only the pattern: %v", err)
	}
	spec.Privileges = append(spec.Privileges, "bind:"+source)
	if _, err := e.Create(t.Context(), spec); err != nil {
		t.Errorf("with the exact privilege: %v", err)
	}
}

func TestEventOfTemporaryContainerIsIgnored(t *testing.T) {
	e := &Engine{cluster: "c0ffee"}
	attributes := map[string]string{"name": "jaco-scratch_shop_data", engine.LabelCluster: "c0ffee", engine.LabelReplica: "victim"}
	if event, ours := e.convertEvent(events.Message{Type: events.ContainerEventType, Action: events.ActionDie, Actor: events.Actor{Attributes: attributes}}); ours {
		t.Errorf("delivered %+v", event)
	}
}

// TestLiveImageLabels checks what the agent assumes about the engine: an empty label masks the
// image's label, and labels that were not masked are filtered or can be recognized.
func TestLiveImageLabels(t *testing.T) {
	e, ctx := live(t), t.Context()
	const image, hook = "jaco-agent-test:labels", "hook"
	archive, _ := buildImage()
	progress, err := e.api().ImageImport(ctx, client.ImageImportSource{Source: bytes.NewReader(archive), SourceName: "-"}, image, client.ImageImportOptions{Changes: []string{
		`CMD ["/helper", "serve"]`,
		fmt.Sprintf("LABEL %s=%s %s=node-1 %s=other %s=bank", engine.LabelPreStop, hook, engine.LabelScratch, engine.LabelJoins, engine.LabelDeployment),
	}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.Copy(io.Discard, progress); err != nil {
		t.Fatal(err)
	}
	// Mounted lists only containers that have a mount.
	if err := e.EnsureVolume(ctx, engine.Volume{Name: e.name("data"), Labels: map[string]string{engine.LabelCluster: e.cluster}}); err != nil {
		t.Fatal(err)
	}
	run := func(spec engine.ContainerSpec) engine.Container {
		spec.Container.Image, spec.Volumes = image, map[string]string{"data": e.name("data")}
		spec.Container.Mounts = []desired.Mount{{Kind: desired.VolumeMount, Volume: "data", Target: "/data"}}
		return e.run(t, spec)
	}

	masked := e.spec("masked")
	masked.Labels[engine.LabelPreStop] = ""
	if c := run(masked); c.Labels[engine.LabelPreStop] != "" {
		t.Errorf("an empty label does not mask the image's: %v", c.Labels)
	}

	replica := run(e.spec("unmasked"))
	if replica.Labels[engine.LabelScratch] != "" || replica.Labels[engine.LabelJoins] != "" {
		t.Errorf("replica has labels %v", replica.Labels)
	}
	if img, err := e.Image(ctx, replica.ImageID); err != nil || img.PreStopLabel != hook || replica.Labels[engine.LabelPreStop] != hook {
		t.Errorf("image %+v, container labels %v, error %v", img, replica.Labels, err)
	}

	temporary := e.spec("temporary")
	temporary.Name = "jaco-scratch_" + e.cluster + "_data"
	id := run(temporary).ID
	listed, err := e.ListAll(ctx)
	if err != nil {
		t.Fatal(err)
	}
	found := false
	for _, c := range listed {
		found = found || c.ID == id
		if c.ID == id && c.Labels[engine.LabelDeployment] != "" {
			t.Errorf("temporary container has labels %v", c.Labels)
		}
	}
	if !found {
		t.Error("the temporary container is not listed")
	}
}
