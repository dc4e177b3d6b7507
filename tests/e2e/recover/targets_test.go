package recover

import (
	"encoding/json"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// targets holds backup targets that outlive the nodes: an S3 server, an SFTP server, and a
// directory that all nodes share.
type targets struct {
	*stage.Cluster
	s3        *rig.S3
	ssh       *rig.GitSSH
	directory string
}

func newTargets(t *testing.T, c *stage.Cluster) *targets {
	t.Helper()
	lan := &c.Rig.LAN.Space
	return &targets{
		Cluster: c, s3: rig.Must[*rig.S3](t)(rig.ServeS3(t.Context(), lan)), ssh: rig.StartGitSSH(t, lan, c.Git, t.TempDir()), directory: t.TempDir(),
	}
}

// all returns the entries of backup.targets, with each secret passed through seal.
func (p *targets) all(seal func(string) string) map[string]map[string]any {
	p.T.Helper()
	host, text, err := net.SplitHostPort(p.ssh.Addr)
	p.Check(err)
	port := rig.Must[int](p.T)(strconv.Atoi(text))
	_, hostKey, _ := strings.Cut(strings.TrimSpace(p.ssh.KnownHosts), " ")
	key := rig.Must[[]byte](p.T)(os.ReadFile(p.ssh.ClientKey))
	return map[string]map[string]any{
		"nas": {"path": filepath.Join(p.directory, "nas"), "local": true},
		"s3": {"s3": map[string]any{
			"endpoint": p.s3.Addr, "insecure": true, "bucket": p.s3.Bucket, "access_key": p.s3.AccessKey, "secret_key": seal(p.s3.SecretKey),
		}},
		"ssh": {"sftp": map[string]any{
			"host": host, "port": port, "user": "root", "path": filepath.Join(p.directory, "ssh"), "key": seal(string(key)), "host_key": hostKey,
		}},
	}
}

// clusterFile returns a cluster.yaml that declares all targets, and backs up the cluster state to
// the named target. The schedule never starts a backup, but a new password for that target does.
func (p *targets) clusterFile(to, password string) string {
	p.T.Helper()
	recipient := strings.TrimSpace(p.Any().Jaco("status", "recipient", "cluster"))
	encrypt := func(secret string) string { return rig.Must[string](p.T)(stage.Encrypt(recipient, []byte(secret))) }
	all := p.all(encrypt)
	if password != "" {
		all[to]["password"] = encrypt(password)
	}
	section := map[string]any{"targets": all, "cluster": map[string]any{"to": to, "schedule": never}}
	return p.marshal(map[string]any{"backup": section})
}

// file writes the target file that an operator keeps outside the cluster for `jaco bootstrap
// restore`, and returns its path.
func (p *targets) file(name string) string {
	p.T.Helper()
	target := p.all(func(secret string) string { return secret })[name]
	target["password"] = strings.TrimSpace(p.Any().Jaco("bootstrap", "backup", "key", name))
	path := filepath.Join(p.directory, name+".yaml")
	p.Check(os.WriteFile(path, []byte(p.marshal(target)), 0o600))
	return path
}

// location returns a target file without a password.
func (p *targets) location(name string) string {
	p.T.Helper()
	return p.marshal(p.all(func(secret string) string { return secret })[name])
}

// marshal encodes value as JSON, which is also valid YAML.
func (p *targets) marshal(value any) string {
	p.T.Helper()
	return string(rig.Must[[]byte](p.T)(json.MarshalIndent(value, "", "  ")))
}
