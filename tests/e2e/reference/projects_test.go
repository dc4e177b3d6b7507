package reference

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"filippo.io/age"
	gocmp "github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// outline is the part of a service that the generated projects vary.
type outline struct {
	Image, User                       string
	Command, Test, DNS                []string
	Environment, Labels, LogOptions   map[string]string
	Retries                           int
	LogDriver                         string
	Ports, Mounts, Networks, Requires []string // sorted
	CapDrop, Hosts                    []string // sorted
}

// reportedDifferences are parts of the warnings that explain a different result.
var reportedDifferences = []string{"although docker compose merges it", "but docker compose looks in", "but docker compose uses", "but docker compose keeps"}

// TestProjectsAsCompose compares JACO's result for generated projects with the output of docker compose config.
// They must agree, unless JACO refuses the project or warns of the difference. JACO_PROJECT=N runs one project.
func TestProjectsAsCompose(t *testing.T) {
	compose, secrets, want := composeProgram(t), encryptValues(t), 1000
	if testing.Short() {
		want = 100
	}
	first, err := strconv.Atoi(os.Getenv("JACO_PROJECT"))
	if err == nil {
		want = 1
	}
	counts, compared, failures := map[string]int{}, 0, 0
	for n := first; compared < want && n <= first+2*want && failures < 10; n++ {
		g := generateProject(rand.New(rand.NewPCG(uint64(n), 66)), secrets != "" && n%3 == 0) //nolint:gosec // the projects must be repeatable
		if g.encrypted {
			g.files["secrets.sops.env"] = secrets
		}
		dir := filepath.Join(t.TempDir(), project)
		writeFiles(t, dir, g.files)
		outcome, diff := compareProject(t, compose, dir, g)
		if counts[outcome]++; outcome != "invalid for Compose" {
			compared++
		}
		if outcome == "different" {
			failures++
			t.Errorf("project %d (-compose +ours):\n%s", n, diff)
		}
		if want == 1 || outcome == "refused" {
			t.Logf("project %d: %s: %s", n, outcome, diff)
		}
		if want == 1 {
			for _, name := range slices.Sorted(maps.Keys(g.files)) {
				t.Logf("%s:\n%s", name, g.files[name])
			}
		}
	}
	if t.Log(counts); compared < want || counts["same"] < compared*8/10 {
		t.Errorf("only %d of %d projects are the same", counts["same"], compared)
	}
}

func writeFiles(t *testing.T, dir string, files map[string]string) {
	for name, text := range files {
		name = filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// encryptValues returns encryptedValues as a SOPS file, or "" if sops is missing.
func encryptValues(t *testing.T) (file string) {
	t.Run("sops", func(t *testing.T) {
		recipient := rig.Must[*age.X25519Identity](t)(age.GenerateX25519Identity()).Recipient().String()
		cmd := exec.CommandContext(t.Context(), rig.Tool(t, "sops"), "--encrypt", "--age", recipient, "--input-type", "json", "--output-type", "dotenv", "/dev/stdin")
		cmd.Stdin = bytes.NewReader(rig.Must[[]byte](t)(json.Marshal(encryptedValues)))
		file = string(rig.Must[[]byte](t)(cmd.Output()))
	})
	return file
}

func compareProject(t *testing.T, compose, dir string, g *projectGenerator) (outcome, details string) {
	cmd := exec.CommandContext(t.Context(), compose, append(g.flags, "config", "--format", "json")...)
	var stderr strings.Builder
	cmd.Dir, cmd.Env, cmd.Stderr = dir, []string{"HOME=" + dir}, &stderr
	for name, value := range encryptedValues {
		if g.encrypted {
			cmd.Env = append(cmd.Env, name+"="+value)
		}
	}
	config, err := cmd.Output()
	if err != nil {
		return "invalid for Compose", stderr.String()
	}
	d, err := desired.CompileWith(os.DirFS(dir), project, "deployments/"+project, desired.Options{Ungated: true})
	if err != nil {
		return "refused", err.Error()
	}
	ours := map[string]outline{}
	for i := range d.Services {
		if ours[d.Services[i].Name], err = ourOutline(d, &d.Services[i]); err != nil {
			return "different", err.Error()
		}
	}
	diff := gocmp.Diff(theirOutlines(t, config, dir), ours, cmpopts.EquateEmpty())
	switch {
	case diff == "":
		return "same", ""
	case slices.ContainsFunc(d.Ignored, func(n desired.Note) bool {
		return n.Warning && slices.ContainsFunc(reportedDifferences, func(part string) bool { return strings.Contains(n.Message, part) })
	}):
		return "warned", diff
	}
	return "different", diff
}

func distinct(items []string) []string { return slices.Compact(slices.Sorted(slices.Values(items))) }

func ourOutline(d *desired.Deployment, s *desired.Service) (o outline, err error) {
	c := &s.Container
	o = outline{
		Image: c.Image, User: c.User, Command: c.Command, Environment: map[string]string{}, Labels: c.Labels, CapDrop: c.CapDrop, Hosts: c.ExtraHosts,
		LogDriver: cmp.Or(c.Logging.Driver, "json-file"), LogOptions: c.Logging.Options,
	}
	maps.Copy(o.Environment, c.Environment)
	for name, text := range c.SecretValues {
		if o.Environment[name], err = text.Resolve(encryptedValues); err != nil {
			return o, err
		}
	}
	if h := s.DeclaredHealthcheck(); h != nil {
		o.Test, o.Retries = h.Test, h.Retries
	}
	for _, address := range c.DNS {
		o.DNS = append(o.DNS, address.String())
	}
	for _, p := range c.Ports {
		o.Ports = append(o.Ports, fmt.Sprint(p.HostIP, " ", p.Container, " ", p.Protocol))
	}
	for _, m := range c.Mounts {
		source := cmp.Or(m.Source, m.Volume)
		if v := d.Volume(m.Volume); v != nil && v.Folder {
			source = folderOf(m.Volume)
		}
		o.Mounts = append(o.Mounts, fmt.Sprint(source, " ", m.Target, " ", m.ReadOnly))
	}
	for _, a := range c.Networks {
		o.Networks = append(o.Networks, fmt.Sprint(a.Network, distinct(a.Aliases)))
	}
	for _, on := range s.DependsOn {
		o.Requires = append(o.Requires, fmt.Sprint(on.Service, " ", on.Condition, " ", on.Required))
	}
	o.Ports, o.Mounts = distinct(o.Ports), distinct(o.Mounts)
	return o, nil
}

// folderOf returns the relative path that a volume replaces, for the paths that the generator uses.
func folderOf(volume string) string {
	words := strings.Split(strings.TrimPrefix(volume, "folder-"), "-")
	return strings.Join(words[:max(1, len(words)-1)], "/")
}

// theirService is a service in the output of docker compose config.
type theirService struct {
	Image, User string
	Command     []string
	DNS         []string
	Environment map[string]*string
	Labels      map[string]string
	CapDrop     []string `json:"cap_drop"`
	Hosts       []string `json:"extra_hosts"`
	Healthcheck struct {
		Test    []string
		Retries int
	}
	Logging struct {
		Driver  string
		Options map[string]string
	}
	Ports []struct {
		HostIP   string `json:"host_ip"`
		Target   int
		Protocol string
	}
	Volumes []struct {
		Source, Target string
		ReadOnly       bool `json:"read_only"`
	}
	Networks  map[string]struct{ Aliases []string }
	DependsOn map[string]struct {
		Condition string
		Required  bool
	} `json:"depends_on"`
}

func theirOutlines(t *testing.T, config []byte, dir string) map[string]outline {
	var model struct{ Services map[string]theirService }
	if err := json.Unmarshal(bytes.ReplaceAll(config, []byte("$$"), []byte("$")), &model); err != nil {
		t.Fatalf("%v\n%s", err, config)
	}
	all := map[string]outline{}
	for name, s := range model.Services {
		o := outline{
			Image: s.Image, User: s.User, Command: s.Command, DNS: s.DNS, Environment: map[string]string{}, Labels: s.Labels, CapDrop: distinct(s.CapDrop),
			Test: s.Healthcheck.Test, Retries: s.Healthcheck.Retries, LogDriver: cmp.Or(s.Logging.Driver, "json-file"), LogOptions: s.Logging.Options,
		}
		for variable, value := range s.Environment {
			if value != nil {
				o.Environment[variable] = *value
			}
		}
		for _, host := range s.Hosts {
			o.Hosts = append(o.Hosts, strings.Replace(host, "=", ":", 1))
		}
		for _, p := range s.Ports {
			o.Ports = append(o.Ports, fmt.Sprint(p.HostIP, " ", p.Target, " ", p.Protocol))
		}
		for _, v := range s.Volumes {
			o.Mounts = append(o.Mounts, fmt.Sprint(strings.TrimPrefix(v.Source, dir+"/"), " ", v.Target, " ", v.ReadOnly))
		}
		for network, options := range s.Networks {
			o.Networks = append(o.Networks, fmt.Sprint(network, distinct(options.Aliases)))
		}
		for on, options := range s.DependsOn {
			if _, active := model.Services[on]; active {
				o.Requires = append(o.Requires, fmt.Sprint(on, " ", options.Condition, " ", options.Required))
			}
		}
		o.Hosts, o.Ports, o.Mounts, o.Networks, o.Requires = distinct(o.Hosts), distinct(o.Ports), distinct(o.Mounts), distinct(o.Networks), distinct(o.Requires)
		all[name] = o
	}
	return all
}
