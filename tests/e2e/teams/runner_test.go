package teams

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// pipeline is a CI system with a file of examples/ci.
type pipeline interface {
	// install copies the file, and changes the values that the guide names.
	install(r *runner)
	// run runs the jobs for an event of the application's repository.
	run(e event) (log string, passed bool)
}

// runner is a CI machine outside of the cluster. It has jaco, and reaches the node through the dashboard's domain.
type runner struct {
	cluster *stage.Cluster
	app     *application
	gitea   *stage.Gitea
	secrets map[string]string
	dir     string
}

// newRunner creates a runner that trusts a CA, which stands for the public CA of the dashboard's certificate.
func newRunner(c *stage.Cluster, app *application, gitea *stage.Gitea, secrets map[string]string, ca string) *runner {
	r := &runner{cluster: c, app: app, gitea: gitea, secrets: secrets, dir: filepath.Join(c.Rig.Dir, "runner")}
	r.write("ca.pem", ca)
	r.write("hosts", fmt.Sprintln("127.0.0.1 localhost")+fmt.Sprintln(c.Member(0).Node.Address, dashboardDomain))
	c.Check(os.Mkdir(filepath.Join(r.dir, "bin"), 0o755))
	c.Check(os.Symlink(rig.Must[string](c.T)(rig.Bin("jaco")), filepath.Join(r.dir, "bin/jaco")))
	return r
}

// write creates a file on the runner, and returns its path.
func (r *runner) write(name, text string) string {
	r.cluster.T.Helper()
	path := filepath.Join(r.dir, name)
	r.cluster.Check(errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o600)))
	return path
}

// execute runs a program in a directory, with an empty home.
func (r *runner) execute(dir, program string, args ...string) (log string, passed bool) {
	c := r.cluster
	c.T.Helper()
	ctx, cancel := context.WithTimeout(c.T.Context(), waitTimeout)
	defer cancel()
	home := rig.Must[string](c.T)(os.MkdirTemp(r.dir, "home-"))
	withHosts := []string{"--mount", "sh", "-c", `mount --bind "$0" /etc/hosts && exec "$@"`, filepath.Join(r.dir, "hosts"), program}
	cmd := c.Rig.LAN.NetNS.Command(ctx, "unshare", append(withHosts, args...)...)
	cmd.Dir = dir
	cmd.Env = []string{
		"PATH=" + filepath.Join(r.dir, "bin") + ":" + os.Getenv("PATH"),
		"HOME=" + home,
		"TMPDIR=" + home,
		"SSL_CERT_FILE=" + filepath.Join(r.dir, "ca.pem"),
		"DOCKER_HOST=" + c.Member(0).Node.Engine.Host(),
	}
	cmd.WaitDelay = waitTimeout / 10 // a job may outlive the program
	out, err := cmd.CombinedOutput()
	if _, exited := errors.AsType[*exec.ExitError](err); !exited {
		c.Check(err)
	}
	return string(out), err == nil
}

// readExample returns a file of examples/ci with the team's addresses.
func (r *runner) readExample(name string) string {
	t := r.cluster.T
	t.Helper()
	text := rig.Must[[]byte](t)(os.ReadFile(filepath.Join(rig.Must[string](t)(rig.ModuleRoot()), "examples/ci", name)))
	return strings.NewReplacer(
		"https://github.com/acme/fleet.git", r.gitea.FleetURL(),
		"https://gitlab.example.com/acme/fleet.git", r.gitea.FleetURL(),
		"ghcr.io", r.app.registry.Addr,
		"status.staging.example.com", dashboardDomain,
	).Replace(string(text))
}

// withoutKeys returns a YAML document without the given keys in any of its mappings.
func withoutKeys(t rig.TB, text string, keys ...string) string {
	t.Helper()
	var document yaml.Node
	if err := yaml.Unmarshal([]byte(text), &document); err != nil {
		t.Fatal(fmt.Sprintf("%v\n%s", err, text))
	}
	for _, key := range keys {
		deleteKey(&document, key)
	}
	return string(rig.Must[[]byte](t)(yaml.Marshal(&document)))
}

func deleteKey(node *yaml.Node, key string) {
	for i := 0; node.Kind == yaml.MappingNode && i < len(node.Content); i += 2 {
		if node.Content[i].Value == key {
			node.Content = append(node.Content[:i], node.Content[i+2:]...)
			break
		}
	}
	for _, child := range node.Content {
		deleteKey(child, key)
	}
}
