package agent

import (
	"context"
	"fmt"
	"log/slog"
	"reflect"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/agent/images"
	"github.com/jaco-sh/jaco/agent/protection"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/signing"
)

// Deps holds an agent's dependencies. Every field is required, also in the embedded groups, so that a
// forgotten field cannot turn a check off. Tests start from agenttest.Deps.
type Deps struct {
	Engine   engine.Engine
	State    State
	Views    Views
	Reporter Reporter
	// Ready is closed once this node's copy of the cluster state is up to date. With an older
	// state, the agent would start outdated assignments and remove new containers as unassigned.
	Ready <-chan struct{}
	Log   *slog.Logger
	// Jitter randomizes retry delays; see wait.Backoff.Random.
	Jitter func() float64

	ContainerDeps
	RequestDeps
	ImageDeps
	DataDeps
}

// ContainerDeps holds the dependencies for starting and stopping containers.
type ContainerDeps struct {
	// Gate delays container starts until their mesh networks are ready.
	Gate Gate
	// Traffic delays container stops until their traffic has drained.
	Traffic Traffic
	// Keys decrypts the secrets in the fleet repository, and SecretFiles stores the plaintext.
	Keys        Keys
	SecretFiles SecretFiles
	// Files stores the files that services mount from the fleet repository.
	Files MountedFiles
	// LastLines stores the last log lines of crashed containers.
	LastLines LineFiles
	// SavedLogs stores the logs of removed containers.
	SavedLogs LogFiles
	// HostNames keeps the host names of slots through a restart of jacod.
	HostNames HostNames
	// DataDirectories keeps the data directories of slots through a restart of jacod.
	DataDirectories DataDirectories
	// AwaitedProjects keeps the wait for a cutover through a reboot.
	AwaitedProjects AwaitedProjects
	// StoppedAtShutdown returns the IDs of the containers that StopAll stopped at the last machine
	// shutdown. New calls it once.
	StoppedAtShutdown func() []string
	// RecentOOMKill is OOMKills.Recent.
	RecentOOMKill func(now time.Time) bool
	// Isolation lets the agent resume replicas while there is no leader, even before Ready is closed.
	Isolation Isolation
	// RouteLocally receives the result of LocalReports while the node is alone, and nil afterwards, for this
	// node's DNS and routes. It must not block.
	RouteLocally func([]cluster.ReplicaReport)
}

// RequestDeps holds the dependencies for verifying the leader's assignments and the tags behind them.
type RequestDeps struct {
	// VerifyTag verifies a git tag that requests a job run, a backup, a restart or a retry, against
	// the trust policy that this node has accepted.
	VerifyTag func(*cluster.TagRequest) error
	// VerifyCommand verifies the tags that request and approve a one-off command. It returns the
	// signed command, and the tags that counted.
	VerifyCommand   func(request *cluster.TagRequest, approvals []cluster.TagRequest) (signing.Command, []cluster.RunID, error)
	StartedCommands StartedCommands
	// Misbehaviour is called when the agent rejects an assignment that an honest leader would not
	// have made. It is called once per replica and reason. The function must store and report the
	// event, and must not block for long.
	Misbehaviour func(cluster.Event)
}

// ImageDeps holds the dependencies for pulling, recording and removing images.
type ImageDeps struct {
	// Images and Pulled serve the removal of unused images.
	Images engine.Images
	Pulled images.PulledImages
	// Digests and SpecImages make a rollback use the images that ran before.
	Digests    engine.Digests
	SpecImages images.SpecImages
	// HelperAccount returns the credentials that this machine's credential helpers have for an image,
	// or nil. They take precedence over the credentials in cluster.yaml.
	HelperAccount func(ctx context.Context, reference string) (*engine.Account, error)
	// HelperHint explains a failed pull without credentials; see credhelper.Helpers.Hint.
	HelperHint func(reference string) string
	// ReportPrefetch receives the status of image prefetches, to pass on to the leader. It must not block.
	ReportPrefetch func(*liveness.PrefetchStatus)
}

// DataDeps holds the dependencies for backups, restores, copies and the checks of data before a start.
type DataDeps = protection.Storage

// validate returns an error that names the missing dependencies.
func (d Deps) validate() error {
	if missing := missingFields(reflect.ValueOf(d)); len(missing) > 0 {
		return fmt.Errorf("agent dependencies are missing: %s", strings.Join(missing, ", "))
	}
	return nil
}

// missingFields returns the names of the nil fields of a struct and of its embedded structs. An
// interface that holds a nil pointer counts as nil.
func missingFields(group reflect.Value) (names []string) {
	for field, value := range group.Fields() {
		if value.Kind() == reflect.Interface && value.Elem().Kind() == reflect.Pointer {
			value = value.Elem()
		}
		if field.Anonymous {
			names = append(names, missingFields(value)...)
		} else if value.IsZero() {
			names = append(names, field.Name)
		}
	}
	return names
}
