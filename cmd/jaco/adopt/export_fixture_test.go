package adopt

import (
	"cmp"
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/secretfile"
	"github.com/jaco-sh/jaco/cmd/jaco/stackexport"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/sops"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// exportFixture is a clone with the deployment shop, and the status of a cluster that runs it.
type exportFixture struct {
	keys        deploymentKey
	t           *testing.T
	clone       string
	environment string
	status      status.Status
	compiled    *desired.Deployment // from the last commit
}

func newExportFixture(t *testing.T) *exportFixture {
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	f := &exportFixture{t: t, clone: t.TempDir()}
	f.run("git", "init", "-q")
	return f
}

func (f *exportFixture) run(program string, args ...string) string {
	f.t.Helper()
	cmd := exec.CommandContext(f.t.Context(), program, args...)
	var problems strings.Builder
	cmd.Dir, cmd.Stderr = f.clone, &problems
	out, err := cmd.Output()
	if err != nil {
		f.t.Fatalf("%s %q: %v\n%s", program, args, err, &problems)
	}
	return strings.TrimSpace(string(out))
}

// commit writes files of the shop, and returns the commit.
func (f *exportFixture) commit(files map[string]string) string {
	f.t.Helper()
	folder := filepath.Join(f.clone, "deployments/shop")
	for name, text := range files {
		check(f.t, os.MkdirAll(filepath.Dir(filepath.Join(folder, name)), 0o755))
		check(f.t, os.WriteFile(filepath.Join(folder, name), []byte(text), 0o644))
	}
	f.run("git", "add", ".")
	f.run("git", "-c", "user.name=a", "-c", "user.email=a@example.com", "commit", "-qm", "change")
	options := desired.Options{Ungated: true, Environment: f.environment}
	f.compiled = rig.Must[*desired.Deployment](f.t)(desired.CompileWith(os.DirFS(folder), "shop", "deployments/shop", options))
	return f.run("git", "rev-parse", "HEAD")
}

// deploy commits files, and sets the status to a cluster that runs them on node-1.
func (f *exportFixture) deploy(files map[string]string) *status.Deployment {
	f.t.Helper()
	commit := f.commit(files)
	d := status.Deployment{Name: "shop", Environment: f.environment, Revision: commit, Target: commit, Health: status.HealthHealthy}
	f.status = status.Status{Sync: status.Sync{Accepted: commit}, Nodes: []status.Node{{Name: "node-1"}, {Name: "node-2"}}}
	if f.environment != "" {
		f.status.Cluster.Environments = []string{f.environment}
	}
	for _, s := range f.compiled.Services {
		shown := status.Service{Name: s.Name, Desired: s.Replicas, Healthy: s.Replicas, Running: s.Replicas}
		phase := cluster.Healthy
		if s.Job {
			shown.Running, phase = 0, cluster.Stopped
		}
		for slot := 1; slot <= s.Replicas && !s.Triggered(); slot++ {
			shown.Replicas = append(shown.Replicas, status.Replica{Slot: slot, Node: "node-1", Phase: phase, Revision: commit, SpecHash: s.SpecHash, StartedAt: &noon})
		}
		d.Services = append(d.Services, shown)
	}
	for _, v := range f.compiled.Volumes {
		f.status.Volumes = append(f.status.Volumes,
			status.Volume{Node: "node-1", Engine: v.EngineName("shop"), Deployment: "shop", Name: v.Name, State: cluster.VolumePresent, Live: true})
	}
	f.status.Deployments = []status.Deployment{d}
	return &f.status.Deployments[0]
}

// export writes an export, and returns its folder.
func (f *exportFixture) export() (string, *stackexport.Result) {
	f.t.Helper()
	result := rig.Must[*stackexport.Result](f.t)(exportClone(f.t.Context(), f.clone, &f.status, nil, &f.keys))
	dir := filepath.Join(f.t.TempDir(), "stacks")
	check(f.t, writeExport(dir, result.Files))
	return dir, result
}

// composeModel is a part of the output of `docker compose config`.
type composeModel struct {
	Services map[string]struct {
		Image       string
		Command     []string
		Scale       int
		Environment map[string]string
		Labels      map[string]string
		Healthcheck struct{ Test []string }
		Volumes     []struct{ Source, Target string }
	}
	Volumes, Networks map[string]struct {
		Name     string
		External bool
	}
}

// load exports the shop, and returns the report and the model that Docker Compose would start.
func (f *exportFixture) load() (model composeModel, report string) {
	f.t.Helper()
	dir, result := f.export()
	if len(result.LeftOut) > 0 {
		f.t.Fatal(result.Report)
	}
	out := f.run(rig.Tool(f.t, "docker-compose"), "--project-directory", filepath.Join(dir, "shop"), "config", "--format", "json")
	check(f.t, json.Unmarshal([]byte(strings.ReplaceAll(out, "$$", "$")), &model)) // config escapes each $ again
	return model, result.Report
}

// mountSource returns the source of a service's mount, or "none".
func (m composeModel) mountSource(service, target string) (source string) {
	for _, v := range m.Services[service].Volumes {
		if v.Target == target {
			source = v.Source
		}
	}
	return cmp.Or(source, "none")
}

// newEncrypter gives sops a new key, and no other key. It returns a function that encrypts to that key.
func (f *exportFixture) newEncrypter() func(file, plaintext string) string {
	identity := rig.Must[*age.X25519Identity](f.t)(age.GenerateX25519Identity())
	f.t.Setenv("PATH", filepath.Dir(rig.Tool(f.t, "sops"))+string(os.PathListSeparator)+os.Getenv("PATH"))
	f.t.Setenv("HOME", f.t.TempDir())
	f.t.Setenv("SOPS_AGE_KEY", identity.String())
	f.keys.identity = rig.Must[*age.X25519Identity](f.t)(age.GenerateX25519Identity())
	e := &encrypter{recipients: []string{identity.Recipient().String(), f.keys.identity.Recipient().String()}}
	return func(file, plaintext string) string {
		return string(rig.Must[[]byte](f.t)(e.encrypt(f.t.Context(), "shop", file, []byte(plaintext))))
	}
}

// wantReportParts checks that a report has each of the parts, wherever its lines are wrapped.
func wantReportParts(t *testing.T, report string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(strings.Join(strings.Fields(report), " "), part) {
			t.Errorf("the report lacks %q:\n%s", part, report)
		}
	}
}

// deploymentKey implements secretfile.Node for a cluster with one deployment.
type deploymentKey struct{ identity *age.X25519Identity }

func (k *deploymentKey) QueryRecipient(_ context.Context, query rpc.RecipientQuery) (rpc.Recipient, error) {
	file, err := sops.Parse(query.FileName, query.File)
	if err == nil {
		_, err = secretfile.Identities{k.identity}.Decrypt(file)
	}
	return rpc.Recipient{Key: k.identity.Recipient().String(), Checked: true, Opens: err == nil}, nil
}
