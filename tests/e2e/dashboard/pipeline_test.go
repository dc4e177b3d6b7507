package dashboard

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// pipeline runs jaco outside the cluster, with only the dashboard's domain as its server.
type pipeline struct {
	*stage.Cluster
	t    *testing.T
	dir  string
	bot  *rig.Key
	runs int
}

// start starts jaco in a mount namespace in which the dashboard's domain resolves to the node.
func (p *pipeline) start(env []string, args ...string) *rig.Proc {
	p.t.Helper()
	p.runs++
	return rig.Must[*rig.Proc](p.t)(p.Rig.LAN.Start(p.t.Context(), rig.ProcConfig{
		Name: fmt.Sprint("pipeline-", p.runs), Path: rig.Must[string](p.t)(exec.LookPath("unshare")),
		Args: append([]string{
			"--mount", "--propagation", "private", "sh", "-c", `mount --bind "$HOME/hosts" /etc/hosts && exec "$@"`, "sh",
			rig.Must[string](p.t)(rig.Bin("jaco")), "--server", "https://" + domain, "--token-file", filepath.Join(p.dir, "reader"),
		}, args...),
		Env: append([]string{"PATH=" + os.Getenv("PATH"), "HOME=" + p.dir}, env...),
	}))
}

// trusting is like start, but trusts the CA of the dashboard's certificate.
func (p *pipeline) trusting(args ...string) *rig.Proc {
	p.t.Helper()
	return p.start([]string{"SSL_CERT_FILE=" + filepath.Join(p.dir, "ca.pem")}, args...)
}

// shows waits until a process has printed the text.
func (p *pipeline) shows(proc *rig.Proc, text string) {
	p.t.Helper()
	rig.Eventually(p.t, deployTime, proc.Name+" to print "+text, func(context.Context) (bool, string) {
		out, _ := os.ReadFile(proc.Log)
		return strings.Contains(string(out), text), proc.Tail(10)
	}, p.Cluster)
}

// want waits for a process to end with an exit code and a text in its output. It returns the output.
func (p *pipeline) want(proc *rig.Proc, code int, text string) string {
	p.t.Helper()
	rig.Eventually(p.t, deployTime, proc.Name+" to end", func(context.Context) (bool, string) { return !proc.Running(), proc.Tail(10) }, p.Cluster)
	got, out := 0, string(rig.Must[[]byte](p.t)(os.ReadFile(proc.Log)))
	if exit, failed := errors.AsType[*exec.ExitError](proc.Err()); failed {
		got = exit.ExitCode()
	}
	if got != code || !strings.Contains(out, text) {
		p.t.Fatalf("%s: exit code %d, want %d and %q:\n%s", proc.Name, got, code, text, out)
	}
	return out
}

// set runs "jaco bootstrap images --set", and returns the revision that it prints.
func (p *pipeline) set(assignment, order string) string {
	p.t.Helper()
	cmd := p.Rig.LAN.NetNS.Command(p.t.Context(), rig.Must[string](p.t)(rig.Bin("jaco")), "bootstrap", "images", "--repo", p.RepositoryURL(),
		"--token-file", filepath.Join(p.dir, "git"), "--signing-key", p.bot.Private, "--set", assignment, "--order", order, "--print-revision")
	var messages strings.Builder
	cmd.Env, cmd.Stderr = []string{"HOME=" + p.dir}, &messages
	out, err := cmd.Output()
	if err != nil {
		p.t.Fatalf("--set %s: %v\n%s", assignment, err, messages.String())
	}
	rig.Must[string](p.t)(p.Repo.Git(p.t.Context(), "pull", "-q", "--ff-only", "origin", "main"))
	return strings.TrimSpace(string(out))
}

func (p *pipeline) wait(revision string) *rig.Proc {
	p.t.Helper()
	return p.trusting("status", "shop", "--wait", "--revision", revision)
}

// TestPipeline deploys builds as docs/deploy/image-updates.md#deploy-from-ci describes, through the real ingress.
func TestPipeline(t *testing.T) {
	stage.Full(t)
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 1, Transport: stage.HTTP, Registry: true})
	p := &pipeline{Cluster: c, t: t, dir: t.TempDir(), bot: c.NewKey("ci")}
	node, image := c.Member(0), c.Registry.Name(stage.Image)
	c.Commit(map[string]string{
		"trust.yaml": strings.NewReplacer("version: 1", "version: 2", "rules:", "  ci: {class: bot, keys: [keys/ci.pub]}\nrules:").Replace(stage.TrustFile) +
			"  - {paths: [\"deployments/*/images.env\"], signers: [ci, alice]}\n",
		"keys/ci.pub": p.bot.Public,
	})
	compose := fmt.Sprintf("services:\n  web:\n    image: \"%s:${WEB_TAG:-1}\"\n    x-jaco-update: {tag: set}\n    deploy: {update_config: {monitor: 1s}}\n", image)
	c.Deploy(map[string]string{"cluster.yaml": settings, stage.Path("shop"): compose, stage.Path("blog"): compose})
	root := ""
	c.Eventually(deployTime, "a certificate for "+domain, func(st *status.Status) (bool, string) {
		for _, certificate := range st.Certificates {
			if certificate.Domain == domain && certificate.State == status.CertificateValid {
				root = certificate.Root
			}
		}
		return root != "", fmt.Sprintf("%+v", st.Certificates)
	})
	for name, text := range map[string]string{
		"ca.pem": root, "hosts": fmt.Sprintln(node.Node.Address, domain), "git": string(c.Credential()), "reader": node.Token("--read", "--name", "ci"),
	} {
		must(t, os.WriteFile(filepath.Join(p.dir, name), []byte(text), 0o600))
	}

	// A commit for another deployment arrives before the wait starts.
	first := p.set("shop/WEB_TAG=2", "1")
	p.set("blog/WEB_TAG=no-such-image@sha256:"+strings.Repeat("0", 64), "1")
	if out := p.want(p.wait(first), 0, "Healthy"); strings.Contains(out, "Superseded") {
		t.Errorf("the build is reported as superseded:\n%s", out)
	}
	if got, want := stage.FindService(node.Status(), "shop", "web").Image, image+":2"+strings.TrimPrefix(c.Digests["2"], image); got != want {
		t.Errorf("shop runs %s, want %s", got, want)
	}
	p.want(p.start(nil, "status", "--wait"), 1, "SSL_CERT_FILE")
	p.want(p.trusting("status", "plan", c.Repo.Dir), 0, "")
	p.want(p.trusting("status", "logs", "shop"), 0, logLine)
	p.want(p.trusting("audit"), 0, "cluster-initialized")
	p.want(p.trusting("audit", "verify"), 0, "")

	// A wait survives a restart of the node. Its commit is approved only afterwards.
	later := c.CommitAs(p.bot, map[string]string{stage.Path("shop"): compose + "# edited\n"})
	c.Push()
	waiting, following := p.wait(later), p.trusting("audit", "--follow")
	p.shows(following, "cluster-initialized")
	c.Eventually(deployTime, "shop to await approval", func(st *status.Status) (bool, string) { return len(st.Sync.Pending) == 1, stage.Summary(st) })
	c.Kill(node)
	p.shows(waiting, "Retrying")
	c.Start(node)
	rig.Must[string](t)(c.Repo.Git(t.Context(), "tag", "-s", "-m", "Approve shop", "approve/shop/1", later))
	rig.Must[string](t)(c.Repo.Git(t.Context(), "push", "-q", "origin", "refs/tags/approve/shop/1"))
	t.Log(p.want(waiting, 0, "Healthy"))

	// A newer build replaces the first build, and then a slow older build changes nothing.
	newer := p.set("shop/WEB_TAG=1", "3")
	if got := p.set("shop/WEB_TAG=2", "2"); got != newer {
		t.Errorf("the older build printed %s, want %s", got, newer)
	}
	t.Log(p.want(p.wait(first), 0, "Superseded: commit "+newer[:12]))

	// A build whose image is unchanged converges too.
	same := p.set("shop/WEB_TAG=1", "4")
	p.want(p.wait(same), 0, "Healthy")

	watching := p.trusting("status", "--watch")
	p.shows(watching, "shop")
	node.Jaco("bootstrap", "token", "--revoke", "ci")
	p.want(watching, exitRevoked, "revoked")
	p.want(p.wait(same), exitRevoked, "revoked")

	must(t, os.WriteFile(filepath.Join(p.dir, "reader"), []byte(node.Token("--read")), 0o600))
	p.want(p.trusting("status"), 0, "shop")
	c.Commit(map[string]string{"cluster.yaml": strings.Replace(settings, "login: token", "allow: [192.0.2.1/32]", 1)})
	c.Push()
	rig.Eventually(t, deployTime, "the allow list to apply", func(context.Context) (bool, string) {
		proc := p.trusting("status")
		rig.Eventually(t, showTime, "jaco status to end", func(context.Context) (bool, string) { return !proc.Running(), proc.Tail(5) }, c)
		return strings.Contains(proc.Tail(5), "dashboard.allow"), proc.Tail(5)
	}, c)
}
