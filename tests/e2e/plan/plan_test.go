package plan

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/scheduler/dryrun"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

func TestMain(m *testing.M) { rig.Main(m, "plan") }

// plan runs `jaco status plan` on the work tree, including uncommitted changes, and expects the
// given exit code.
func plan(t *testing.T, s *stage.Stage, code int) *dryrun.Plan {
	t.Helper()
	args := []string{"status", "plan", s.Repo.Dir, "-o", "json"}
	var out string
	if code == 0 {
		out = s.Jaco(args...)
	} else {
		out = s.JacoFails(code, args...)
	}
	p := new(dryrun.Plan)
	if err := json.NewDecoder(strings.NewReader(out)).Decode(p); err != nil {
		t.Fatalf("%v in\n%s", err, out)
	}
	return p
}

// slots maps each slot to the ID of its running container.
func slots(s *stage.Stage) map[string]string {
	held := map[string]string{}
	for _, c := range s.Containers() {
		if c.State == "running" {
			held[c.Labels["sh.jaco.deployment"]+"/"+c.Labels["sh.jaco.service"]+"."+c.Labels["sh.jaco.slot"]] = c.ID
		}
	}
	return held
}

// change writes files, computes the plan, and then commits and pushes them. It checks that the
// containers change as planned, and returns the plan.
func change(t *testing.T, s *stage.Stage, files map[string]string) *dryrun.Plan {
	t.Helper()
	s.Check(s.Repo.Write(files))
	p := plan(t, s, 0)
	before := slots(s)
	s.Commit(nil)
	s.Push()
	s.Converge()
	compare(t, s, p, before)
	return p
}

func compare(t *testing.T, s *stage.Stage, p *dryrun.Plan, before map[string]string) {
	t.Helper()
	var want []string
	for _, r := range p.Replicas {
		want = append(want, fmt.Sprintf("%s %s/%s.%d", r.Action, r.Deployment, r.Service, r.Slot))
	}
	slices.Sort(want)
	rig.Eventually(t, time.Minute, "the containers to match the plan", func(context.Context) (bool, string) {
		var got []string
		after := slots(s)
		for slot, id := range before {
			switch is, stays := after[slot]; {
			case !stays:
				got = append(got, "remove "+slot)
			case is != id:
				got = append(got, "replace "+slot)
			}
		}
		for slot := range after {
			if before[slot] == "" {
				got = append(got, "create "+slot)
			}
		}
		slices.Sort(got)
		diff := cmp.Diff(want, got)
		return diff == "", diff
	}, s.Daemon)
}

// hostConfig holds a container's isolation settings, as the engine reports them.
type hostConfig struct {
	Privileged           bool
	CapAdd, SecurityOpt  []string
	PidMode, IpcMode     string
	NetworkMode, UTSMode string
	Devices              []struct{ PathOnHost string }
	Binds                []string
}

func inspect(t *testing.T, s *stage.Stage, slot string) hostConfig {
	t.Helper()
	var out struct{ HostConfig hostConfig }
	s.Check(s.Node.Engine.Do(t.Context(), http.MethodGet, "/containers/"+slots(s)[slot]+"/json", nil, &out))
	return out.HostConfig
}

// volumes returns the sorted names of the engine's volumes that JACO created.
func volumes(ctx context.Context, s *stage.Stage) ([]string, error) {
	var out struct {
		Volumes []struct {
			Name   string
			Labels map[string]string
		}
	}
	if err := s.Node.Engine.Do(ctx, http.MethodGet, "/volumes", nil, &out); err != nil {
		return nil, err
	}
	var names []string
	for _, v := range out.Volumes {
		if v.Labels["sh.jaco.cluster"] != "" {
			names = append(names, v.Name)
		}
	}
	slices.Sort(names)
	return names, nil
}

// trust returns the work tree's trust.yaml with its version raised by one to version, and its
// `allow` section replaced by allow.
func trust(t *testing.T, s *stage.Stage, version int, allow string) map[string]string {
	t.Helper()
	data := rig.Must[[]byte](t)(os.ReadFile(filepath.Join(s.Repo.Dir, "trust.yaml")))
	text, _, _ := strings.Cut(string(data), "allow:\n")
	text = strings.Replace(text, fmt.Sprintf("version: %d", version-1), fmt.Sprintf("version: %d", version), 1)
	return map[string]string{"trust.yaml": text + allow}
}

func shop(tag string, replicas int, extra string) map[string]string {
	return map[string]string{stage.Path("shop"): stage.Compose(stage.Service{Name: "api", Tag: tag, Replicas: replicas, Extra: extra})}
}

func TestPlan(t *testing.T) {
	s := stage.New(t, stage.Config{})
	s.Eventually(time.Minute, "the node to be ready, so that the plan can place replicas", func(st *status.Status) (bool, string) {
		return st.Cluster.Ready == 1, stage.Summary(st)
	})

	t.Run("a new deployment", func(t *testing.T) {
		p := change(t, s, shop("1", 2, ""))
		if len(p.Units) != 1 || p.Units[0].Unit != "shop" || len(p.Units[0].Needs) != 1 || !slices.Equal(p.Units[0].Needs[0].Eligible, []string{"alice"}) {
			t.Errorf("plan units = %+v, want shop to need alice's signature", p.Units)
		}
		if out := s.Jaco("status", "plan", s.Repo.Dir); !strings.Contains(out, "No changes.") {
			t.Errorf("plan after the push does not contain \"No changes.\":\n%s", out)
		}
	})
	t.Run("an image, one replica more, and a reader from afar", func(t *testing.T) {
		s.Check(s.Repo.Write(shop("2", 3, "")))
		token := filepath.Join(t.TempDir(), "reader.token")
		s.Check(os.WriteFile(token, []byte(s.Member(0).Token("--read")), 0o600))
		out := s.Jaco("--server", s.Member(0).Server(), "--token-file", token, "status", "plan", s.Repo.Dir)
		if !strings.Contains(strings.Join(strings.Fields(out), " "), "shop/api 1 2 0 0 ") {
			t.Errorf("remote plan lacks the expected row for shop/api:\n%s", out)
		}
		change(t, s, shop("2", 3, ""))
	})

	isolation := "    pid: host\n    cap_add: [SYS_TIME]\n    devices: [\"/dev/null:/dev/planned\"]\n" +
		"    security_opt: [\"no-new-privileges:true\", \"seccomp:unconfined\"]\n    volumes: [\"/usr/share:/planned:ro\"]\n"
	const allowed = "allow:\n  - {deployment: shop, privileges: [\"bind:/usr/share\", \"cap:SYS_TIME\", devices, \"pid:host\", security_opt]}\n"
	t.Run("privileges are refused", func(t *testing.T) {
		s.Check(s.Repo.Write(shop("2", 1, isolation)))
		p := plan(t, s, 4)
		if len(p.Refused) != 5 || p.RefusedWhole || len(p.Replicas) > 0 {
			t.Errorf("plan has refusals %+v and replicas %+v; want 5 partial refusals and no replicas", p.Refused, p.Replicas)
		}
		before := slots(s)
		s.Commit(nil)
		s.Push()
		s.Eventually(time.Minute, "shop to be Invalid", func(st *status.Status) (bool, string) {
			d := stage.Deployment(st, "shop")
			return d != nil && d.Sync == status.AxisInvalid && strings.Contains(d.Reason, p.Refused[0].Message), stage.Summary(st)
		})
		compare(t, s, p, before)
	})
	t.Run("root allows them", func(t *testing.T) {
		p := change(t, s, trust(t, s, 2, allowed))
		if len(p.Replicas) != 3 { // one is replaced and two are removed
			t.Errorf("replicas in the plan for the policy change = %+v, want 3", p.Replicas)
		}
		h := inspect(t, s, "shop/api.1")
		if h.PidMode != "host" || h.Privileged || !slices.ContainsFunc(h.CapAdd, func(c string) bool { return strings.TrimPrefix(c, "CAP_") == "SYS_TIME" }) ||
			len(h.Devices) != 1 || h.Devices[0].PathOnHost != "/dev/null" || !slices.Equal(h.Binds, []string{"/usr/share:/planned:ro"}) ||
			!slices.Contains(h.SecurityOpt, "seccomp=unconfined") {
			t.Errorf("unexpected host configuration: %+v", h)
		}
	})
	t.Run("the node's own network, which is no drift", func(t *testing.T) {
		s.Deploy(trust(t, s, 3, strings.Replace(allowed, "devices", "devices, \"network_mode:host\"", 1)))
		change(t, s, shop("1", 1, "    network_mode: host\n"))
		if h := inspect(t, s, "shop/api.1"); h.NetworkMode != "host" || h.PidMode == "host" {
			t.Errorf("host configuration = %+v, want the host's network but not its PID namespace", h)
		}
		if out := s.Jaco("audit", "--type", string(cluster.EventDriftCorrected)); strings.Contains(out, "shop") {
			t.Errorf("audit log reports drift for shop:\n%s", out)
		}
	})
	t.Run("volumes", func(t *testing.T) {
		change(t, s, map[string]string{
			stage.Path("kept"): stage.Compose(stage.Service{Name: "db", Tag: "1", Replicas: 1, Extra: "    volumes: [\"data:/data\"]\n"}) + "volumes: {data: {}}\n",
			stage.Path("gone"): stage.Compose(stage.Service{Name: "db", Tag: "1", Replicas: 1, Extra: "    volumes: [\"data:/data\"]\n"}) + "volumes: {data: {x-jaco-prune: true}}\n",
		})
		s.Check(s.Repo.Remove("deployments/gone"))
		p := change(t, s, nil)
		if len(p.Volumes) != 1 || p.Volumes[0].Engine != "jaco_gone_data" || p.Volumes[0].Action != dryrun.VolumePrune {
			t.Errorf("plan volumes = %+v, want only a prune of jaco_gone_data", p.Volumes)
		}
		rig.Eventually(t, time.Minute, "the pruned volume to be removed", func(ctx context.Context) (bool, string) {
			names, err := volumes(ctx, s)
			return err == nil && slices.Equal(names, []string{"jaco_kept_data"}), fmt.Sprint(names, err)
		}, s.Daemon)
		rig.Eventually(t, time.Minute, "an audit entry for the volume's removal", func(ctx context.Context) (bool, string) {
			out, err := s.Daemon.Run(ctx, "audit", "--type", string(cluster.EventVolumePruned))
			return err == nil && strings.Contains(out, "jaco_gone_data"), out
		}, s.Daemon)
	})
	t.Run("a branch with an unsigned commit", func(t *testing.T) { unsignedBranch(t, s) })
}

// unsignedBranch checks that the plan refuses an unsigned commit, and accepts it once its author has
// signed it.
func unsignedBranch(t *testing.T, s *stage.Stage) {
	t.Helper()
	policy := string(rig.Must[[]byte](t)(os.ReadFile(filepath.Join(s.Repo.Dir, "trust.yaml"))))
	s.Deploy(map[string]string{"trust.yaml": strings.NewReplacer("version: 3", "version: 4", "unsigned_commits: wait", "unsigned_commits: refuse").Replace(policy)})
	s.Check(s.Repo.Checkout(t.Context(), "feature", "main"))
	rig.Must[string](t)(s.Repo.CommitFiles(t.Context(), shop("3", 1, ""), rig.CommitOptions{Message: "unsigned"}))
	p := plan(t, s, 4)
	if len(p.Refused) != 1 || p.Refused[0].Reason != string(signing.ReasonUnsigned) || p.RefusedWhole {
		t.Fatalf("plan refusals = %+v, want one partial refusal of an unsigned commit", p.Refused)
	}
	s.Check(s.Repo.SignWith(t.Context(), s.Alice))
	rig.Must[string](t)(s.Repo.Shell(t.Context(), "git commit --amend --no-edit -S"))
	plan(t, s, 0)
}
