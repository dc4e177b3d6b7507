package preflight

import (
	"context"
	"errors"
	"io/fs"
	"strconv"
	"strings"
)

// The oldest Docker Engine version that passes the end-to-end suites.
const (
	engineMajor = 20
	engineMinor = 10
)

// checkEngine checks that a supported Docker Engine is running, with live-restore enabled.
func checkEngine(ctx context.Context, host *Host, node *Node) []Finding {
	const check = "engine"
	e, err := host.Engine(ctx, node.Engine)
	switch {
	case errors.Is(err, fs.ErrNotExist) && !engineInstalled(host):
		return newFindings(check, Fault, "apt-get install docker.io", "Docker Engine is not installed; on Debian and Ubuntu, run")
	case errors.Is(err, fs.ErrPermission):
		return newFindings(check, Fault, "", "permission denied for the Docker socket %s: run this as root", node.Engine)
	case err != nil:
		return newFindings(check, Fault, "systemctl enable --now docker", "Docker Engine does not respond at %s (%v); to start it, run", node.Engine, err)
	case engineTooOld(e.Version):
		return newFindings(check, Fault, "", "Docker Engine %s is older than %d.%d: install a newer version", e.Version, engineMajor, engineMinor)
	}
	all := newFindings(check, OK, "", "Docker Engine %s is running at %s", e.Version, node.Engine)
	if e.LiveRestore || e.Swarm.LocalNodeState == "active" { // swarm mode is incompatible with live-restore
		return all
	}
	const file = "/etc/docker/daemon.json"
	text, err := fs.ReadFile(host.Files, strings.TrimPrefix(file, "/"))
	if err == nil && strings.TrimSpace(string(text)) != "" {
		return append(all, newFindings(check, Warning, "systemctl reload docker",
			`restarting Docker will stop all containers, because live-restore is off; add "live-restore": true to %s, and run`, file)...)
	}
	return append(all, newFindings(check, Warning, `echo '{"live-restore": true}' > `+file+` && systemctl reload docker`,
		"restarting Docker will stop all containers, because live-restore is off; run")...)
}

// engineInstalled reports whether dockerd exists in one of its usual locations.
func engineInstalled(host *Host) bool {
	for _, name := range []string{"usr/bin/dockerd", "usr/sbin/dockerd", "usr/local/bin/dockerd", "snap/bin/dockerd"} {
		if _, err := fs.Stat(host.Files, name); err == nil {
			return true
		}
	}
	return false
}

// engineTooOld reports whether version is below the minimum. It returns false if version cannot be
// parsed.
func engineTooOld(version string) bool {
	first, rest, _ := strings.Cut(version, ".")
	second, _, _ := strings.Cut(rest, ".")
	major, err := strconv.Atoi(first)
	minor, err2 := strconv.Atoi(second)
	if err != nil || err2 != nil {
		return false
	}
	return major < engineMajor || major == engineMajor && minor < engineMinor
}
