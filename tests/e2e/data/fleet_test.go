package data

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// backupService is the name of the only service that is not a database.
const backupService = "backup"

// database describes a deployment with one PostgreSQL service.
type database struct {
	service  string // service name, usually "db"
	image    string // plainImage or volumeImage
	volume   string // a volume name, a path for an anonymous volume, or "" to declare none
	hostPath string // mounted instead of a volume
	nextPath string // another host path that the deployment may mount
	file     string // a host file that is mounted read-only beside the volume
	from     string // x-jaco-from of the named volume
	to       string // x-jaco-node of the named volume
	replicas int
	node     string // node name for a placement constraint
	backup   bool   // add a second service that reads the volume
	tag      string
	env      string
	variable string // another entry of the environment
	target   string // replaces /data as the target of the mount
	setting  string // another line of the service
}

// compose returns the deployment's compose file. The healthcheck interval is long, because the
// tests rely on the clients to detect failures.
func (d database) compose(deployment string) string {
	var b strings.Builder
	mount := ""
	if d.volume != "" {
		mount = fmt.Sprintf("    volumes: [%q]\n", d.volume)
		if !strings.HasPrefix(d.volume, "/") {
			mount = fmt.Sprintf("    volumes: [\"%s:/data\"]\n", d.volume)
		}
	}
	backupMount := mount
	if d.file != "" {
		mount = strings.Replace(mount, "]", fmt.Sprintf(", \"%s:/init.sql:ro\"]", d.file), 1)
	}
	if d.hostPath != "" {
		mount, backupMount = fmt.Sprintf("    volumes: [\"%s:/data\"]\n", d.hostPath), fmt.Sprintf("    volumes: [\"%s:/data:ro\"]\n", d.hostPath)
		backupMount += "    depends_on: {" + d.service + ": {condition: service_healthy}}\n"
	}
	isNamed := d.hostPath == "" && strings.Contains(mount, ":/data")
	mount = strings.Replace(mount, ":/data", ":"+cmp.Or(d.target, "/data"), 1)
	if d.setting != "" {
		mount += "    " + d.setting + "\n"
	}
	fmt.Fprintf(&b, `services:
  %s:
    image: %s:%s
    pull_policy: never
    restart: unless-stopped
    environment: {DEPLOYMENT: %s, GREETING: %q, %s}
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1], interval: 20s, timeout: 5s, retries: 10}
%s    deploy:
      replicas: %d
      update_config: {monitor: 1s}
`, d.service, d.image, cmp.Or(d.tag, "1"), deployment, d.env, d.variable, mount, d.replicas)
	if d.node != "" {
		fmt.Fprintf(&b, "      placement: {constraints: [\"node.hostname == %s\"]}\n", d.node)
	}
	if d.backup {
		fmt.Fprintf(&b, "  %s:\n    image: %s:1\n    pull_policy: never\n    command: [backup]\n%s", backupService, d.image, backupMount)
	}
	if isNamed {
		options := ""
		if d.replicas > 1 {
			options = "x-jaco-shared: false"
		}
		if d.from != "" {
			options = "x-jaco-from: " + d.from
		}
		if d.to != "" {
			options = "x-jaco-node: " + d.to
		}
		fmt.Fprintf(&b, "volumes:\n  %s: {%s}\n", d.volume, options)
	}
	return b.String()
}

// standard returns the databases that every situation starts with. They cover a named volume, a
// volume declared by the image, an anonymous volume, and a service with two replicas.
func standard() map[string]database {
	return map[string]database{
		"shop": {service: "db", image: plainImage, volume: "data", replicas: 1},
		"blog": {service: "db", image: volumeImage, replicas: 1},
		"wiki": {service: "db", image: plainImage, volume: "/data", replicas: 1},
		"pair": {service: "db", image: plainImage, volume: "data", replicas: 2},
	}
}

// fleet holds the database definitions, the cluster that runs them, and their clients.
type fleet struct {
	*stage.Cluster
	databases map[string]database // as last pushed
	clients   []*client
	told      map[string]bool // second writers that an earlier failure already reported
}

// push commits the current databases and the given files, pushes, and delivers a webhook. It does
// not wait for the deploy.
func (f *fleet) push(message string, files map[string]string) {
	f.T.Helper()
	all := maps.Clone(files)
	if all == nil {
		all = map[string]string{}
	}
	for name, d := range f.databases {
		all[stage.Path(name)] = d.compose(name)
	}
	f.Check(f.Repo.Remove("deployments"))
	rig.Must[string](f.T)(f.Repo.CommitFiles(f.T.Context(), all, rig.CommitOptions{Message: message, Key: f.Alice}))
	f.deliver()
}

func (f *fleet) deliver() {
	f.T.Helper()
	f.Push()
	f.Deliver(f.Leader())
}

// change applies how to the named databases, or to all if names is empty, and pushes the result.
func (f *fleet) change(message string, how func(*database), names ...string) {
	f.T.Helper()
	if names == nil {
		names = slices.Collect(maps.Keys(f.databases))
	}
	for _, name := range names {
		d := f.databases[name]
		how(&d)
		f.databases[name] = d
	}
	f.push(message, nil)
}

// settleTime is the timeout for replacing all databases on a busy machine.
const settleTime = 2 * time.Minute

// settle waits until the head commit runs and the clients of the given deployments (default: all)
// write again. It then checks that no row was lost. It fails without waiting for a client that has
// seen harm, because such a client never recovers.
func (f *fleet) settle(deployments ...string) {
	f.T.Helper()
	f.await(func(c *client) bool { return f.harm(c) != "" }, deployments)
	f.unharmed(deployments...)
	for _, c := range f.of(deployments) {
		f.verify(c)
	}
}

// verify checks that all acknowledged rows of a client exist. It retries while the server is
// unavailable: a killed server may acknowledge one last row, so a recent write does not prove that
// its replacement is up.
func (f *fleet) verify(c *client) {
	f.T.Helper()
	rig.Eventually(f.T, settleTime, "the rows of "+c.where()+" to be read", func(ctx context.Context) (bool, string) {
		err := c.verify(ctx)
		if errors.Is(err, errRowsLost) {
			f.T.Fatal(err, f.Tail(40))
		}
		return err == nil, fmt.Sprint(err)
	}, f)
}

// await waits until the head commit runs and the clients write. It skips clients for which givenUp
// returns true.
func (f *fleet) await(givenUp func(*client) bool, deployments []string) {
	f.T.Helper()
	since, head := time.Now(), f.Head()
	rig.Eventually(f.T, settleTime, "the databases to run, and their clients to write", func(ctx context.Context) (bool, string) {
		status, err := f.Any().TryStatus(ctx)
		if err != nil {
			return false, err.Error()
		}
		waits := []string{fmt.Sprintf("accepted %.12s, head %.12s", status.Sync.Accepted, head)}
		ok := status.Sync.Accepted == head
		for _, c := range f.of(deployments) {
			wrote, state := c.written(since)
			d := stage.Deployment(status, c.where())
			if givenUp(c) || wrote && stage.Whole(d) {
				continue
			}
			ok = false
			waits = append(waits, fmt.Sprintf("%s; whole: %t", state, stage.Whole(d)))
		}
		return ok, strings.Join(waits, "\n")
	}, f)
}

// of returns the clients of the given deployments, or all clients if deployments is nil.
func (f *fleet) of(deployments []string) []*client {
	if deployments == nil {
		return f.clients
	}
	var clients []*client
	for _, c := range f.clients {
		if slices.Contains(deployments, c.where()) {
			clients = append(clients, c)
		}
	}
	return clients
}

// unharmed fails the test if harm reports a violation for any client of the given deployments
// (default: all).
func (f *fleet) unharmed(deployments ...string) {
	f.T.Helper()
	var all []string
	for _, c := range f.of(deployments) {
		if harm := f.harm(c); harm != "" {
			all = append(all, harm)
		}
	}
	if all != nil {
		f.T.Fatal(strings.Join(all, "\n") + f.Tail(40))
	}
}

// harm describes a violation of data safety that affected c: a wrong data set or a second writer.
// It returns "" if there was none.
func (f *fleet) harm(c *client) string {
	if strange := c.stranger(); strange != "" {
		return "an empty database in the place of one with data: " + strange
	}
	for _, line := range f.secondWriters() {
		if !f.told[line] && strings.Contains(line, " of "+c.where()+" at ") {
			return line
		}
	}
	return ""
}

// volumeDirs returns the data directories of all volumes on a node.
func volumeDirs(node *rig.Node) []string {
	dirs, _ := filepath.Glob(filepath.Join(node.Dir, "data/volumes/*/_data")) // the pattern is valid
	return dirs
}

// secondWriters returns the lock conflicts that the databases recorded on their volumes.
func (f *fleet) secondWriters() []string {
	var all []string
	for _, node := range f.Rig.Nodes {
		for _, dir := range volumeDirs(node) {
			data, err := os.ReadFile(filepath.Join(dir, "writers.log"))
			if err != nil {
				continue // no conflict on this volume
			}
			for line := range strings.Lines(string(data)) {
				all = append(all, fmt.Sprintf("%s %s: %s", node.Name, filepath.Base(filepath.Dir(dir)), strings.TrimSpace(line)))
			}
		}
	}
	return all
}

// tellWriters marks all second writers recorded so far as reported, so that harm ignores them.
func (f *fleet) tellWriters() {
	for _, line := range f.secondWriters() {
		f.told[line] = true
	}
}

// Tail implements rig.Tailer. It returns the state of the clients, the volumes and the cluster.
func (f *fleet) Tail(lines int) string {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(f.T.Context()), answerTime)
	defer cancel()
	var b strings.Builder
	fmt.Fprintf(&b, "\n=== clients\n%s\n", states(f.clients))
	for _, node := range f.Rig.Nodes {
		if node.Off() {
			continue
		}
		var list struct {
			Volumes []struct {
				Name   string
				Labels map[string]string
			}
		}
		if err := node.Engine.Do(ctx, http.MethodGet, "/volumes", nil, &list); err != nil {
			fmt.Fprintf(&b, "=== volumes of %s: %v\n", node.Name, err)
			continue
		}
		for _, v := range list.Volumes {
			labels, _ := json.Marshal(v.Labels) // cannot fail for a map of strings
			identity, _ := os.ReadFile(filepath.Join(node.Dir, "data/volumes", v.Name, "_data/identity"))
			fmt.Fprintf(&b, "volume on %s: %.40s holds %q %s\n", node.Name, v.Name, identity, labels)
		}
	}
	return b.String() + f.Snapshot(lines)
}

// said returns the cluster warnings and all reasons of a deployment, one per line.
func said(st *status.Status, deployment string) string {
	all := slices.Clone(st.Cluster.Warnings)
	if d := stage.Deployment(st, deployment); d != nil {
		all = append(all, d.Reason)
		for _, s := range d.Services {
			all = append(all, s.Reason)
			for _, r := range s.Replicas {
				all = append(all, r.Reason)
			}
		}
	}
	return strings.Join(slices.DeleteFunc(all, func(s string) bool { return s == "" }), "\n")
}

// says waits until the warnings and reasons for a deployment contain all words.
func (f *fleet) says(deployment string, words ...string) {
	f.T.Helper()
	rig.Eventually(f.T, time.Minute, fmt.Sprintf("the status of %s to say %q", deployment, words), func(ctx context.Context) (bool, string) {
		status, err := f.Any().TryStatus(ctx)
		if err != nil {
			return false, err.Error()
		}
		text := said(status, deployment)
		ok := true
		for _, word := range words {
			ok = ok && strings.Contains(text, word)
		}
		return ok, text
	}, f)
}
