package host

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"
)

// firstRelease is the commit of the first release. Every later version must accept its fleet
// repositories and data.
const firstRelease = "813dd17"

// TestUpgrade installs the first release as its README describes, and upgrades it with this
// checkout's packages. The upgrade must not replace running containers.
func TestUpgrade(t *testing.T) {
	old := t.TempDir()
	run(t, nil, "git", "-C", "../../..", "archive", "--output", filepath.Join(old, "release.tar"), firstRelease)
	run(t, nil, "tar", "-C", old, "-xf", filepath.Join(old, "release.tar"))
	run(t, nil, "make", "-C", old, "build", "VERSION="+firstRelease)
	packages(t)
	m := newMachines(t).add()
	run(t, nil, "cp", "-r", old, filepath.Join(m.root, "root/jaco"))
	run(t, nil, "cp", "-r", "../../../dist", filepath.Join(m.root, "root"))
	m.importImage()
	m.operator()
	for _, command := range without(t, documented(t, old, "README.md", "## Install"), "make build") {
		if strings.HasPrefix(command, "jaco bootstrap init") {
			command += " --pool 10.128.0.0/10" // the first release does not pick a pool automatically
		}
		m.run("cd /root/jaco && " + command)
	}
	m.run("git clone -q -b main /var/lib/jaco/repo.git /root/fleet")
	m.write("root/fleet/deployments/shop/compose.yaml", fmt.Sprintf(fleet, 1))
	m.push()

	const containers = "docker ps --no-trunc --format '{{.ID}} {{.Names}}' | sort"
	before := m.run(containers)
	if strings.Count(before, "\n") != 1 {
		t.Fatalf("the first release runs\n%s", before)
	}
	m.run("rm /usr/local/bin/jaco /usr/local/bin/jacod /etc/systemd/system/jacod.service /etc/systemd/system/jacod-edge.service")
	for _, command := range documented(t, "../../..", "docs/operate/upgrade.md", "## With packages") {
		m.run("cd && " + command)
	}
	m.eventually(wholeTime, "the new version to answer", func() (bool, string) {
		out, err := m.try("jaco status --exit-code && jaco status nodes")
		return err == nil && strings.Contains(out, " Ready") && !strings.Contains(out, firstRelease), out
	})
	if after := m.run(containers); after != before {
		t.Errorf("after the upgrade these run:\n%s\nbefore:\n%s", after, before)
	}
	m.write("root/fleet/deployments/shop/compose.yaml", fmt.Sprintf(fleet, 2))
	m.push()
	if starts := m.run("cat $(docker volume inspect -f '{{.Mountpoint}}' jaco_shop_data)/starts"); starts != "started" {
		t.Errorf("the counter's data are %q", starts)
	}
}

// upgradeTime is the timeout for upgrading one node. It covers the new version's trial period of
// almost a minute, or four attempts to start it.
const upgradeTime = 4 * time.Minute

// TestUpgradeByCommit sets the version in cluster.yaml, first to one that works and then to one
// that fails to start. The node and systemd must complete the first upgrade and roll back the
// second without help.
func TestUpgradeByCommit(t *testing.T) {
	packages(t)
	m := newMachines(t).add()
	run(t, nil, "cp", "-r", "../../../dist", filepath.Join(m.root, "root"))
	m.run("cd && sh dist/install.sh")
	m.importImage()
	m.operator()
	for _, command := range documented(t, "../../..", "docs/start/install.md", "## The first cluster") {
		m.run(command)
	}
	m.run("git clone -q -b main /var/lib/jaco/repo.git /root/fleet")
	m.write("root/fleet/deployments/shop/compose.yaml", fmt.Sprintf(fleet, 1))
	m.push()

	served := filepath.Join(m.root, "srv")
	run(t, nil, "go", "build", "-ldflags", "-s -w -X main.version=v98.0.0", "-o", filepath.Join(served, "v98.0.0"), "../../../cmd/jacod")
	m.write("srv/v99.0.0", "#!/bin/sh\ncase \"$*\" in version) echo jacod v99.0.0 ;; version*) echo 1000 ;; *) echo cannot start; exit 1 ;; esac\n")
	m.run("systemd-run -q busybox httpd -f -p 127.0.0.1:8099 -h /srv")
	const running = "docker ps --no-trunc --format '{{.ID}} {{.Names}}' | sort; systemctl show -p MainPID jacod jacod-edge"
	before := m.run(running)
	// runs waits until the node is ready on v98.0.0 and its status contains reason. If reason is
	// empty, the status must have no reason.
	runs := func(reason string) {
		t.Helper()
		m.eventually(upgradeTime, "v98.0.0 to run", func() (bool, string) {
			// jaco warns that it is older than the node.
			out, err := m.try("systemctl -q is-active jacod jacod-edge && jaco status -o json 2>/dev/null")
			var status struct {
				Nodes []struct{ State, Version, Reason string }
			}
			if err != nil || json.Unmarshal([]byte(out), &status) != nil || len(status.Nodes) != 1 {
				return false, out
			}
			n := status.Nodes[0]
			return n.State == "Ready" && n.Version == "v98.0.0" && strings.Contains(n.Reason, reason) && (reason != "" || n.Reason == ""), fmt.Sprint(n)
		})
	}
	name := func(version, reason string) {
		t.Helper()
		m.run("cd /root/fleet && printf 'upgrade:\n  version: " + version + "\n  url: http://127.0.0.1:8099/" + version +
			"\n  sha256: {" + runtime.GOARCH + ": %s}\n' $(sha256sum </srv/" + version + " | cut -d' ' -f1) >cluster.yaml && git add -A && git commit -q -S -m 'Name a version' && git push -q")
		runs(reason)
	}
	name("v98.0.0", "")
	if after := m.run(running); after != before {
		t.Errorf("after the upgrade these run:\n%s\nbefore:\n%s", after, before)
	}
	if restarts := m.run("systemctl show -p NRestarts --value jacod"); restarts != "0" {
		t.Errorf("systemd had to start jacod %s times more", restarts)
	}
	name("v99.0.0", "jacod v99.0.0 failed and was rolled back")
	m.powerOff()
	m.boot()
	runs("jacod v99.0.0 failed and was rolled back")
}

// TestTarball installs JACO on a machine without a supported package manager.
func TestTarball(t *testing.T) {
	packages(t)
	m := newMachines(t).add()
	run(t, nil, "cp", "-r", "../../../dist", filepath.Join(m.root, "root"))
	m.run("mv /usr/bin/dpkg /root/ && cd && sh dist/install.sh && systemctl is-enabled jacod jacod-edge && systemctl is-active jacod jacod-edge")
	if out := m.run("/usr/local/bin/jaco version && jaco bootstrap check -o json >/dev/null && stat -c %G /run/jaco/jaco.sock"); !strings.HasSuffix(out, "\njaco") {
		t.Errorf("after the tarball:\n%s", out)
	}
	// The services must also work with a custom data directory.
	m.write("etc/jaco/jacod.yaml", "data_dir: /srv/jaco\n")
	m.run("systemctl restart jacod-edge jacod && systemctl is-active jacod jacod-edge && test -e /srv/jaco/lock && test -e /srv/jaco/edge/lock")
}
