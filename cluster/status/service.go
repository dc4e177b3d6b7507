package status

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/traffic"
)

// Service is one service of a deployment.
type Service struct {
	Name    string               `json:"name"`
	Mode    string               `json:"mode"`
	Image   string               `json:"image"`
	Digest  string               `json:"digest"`
	Desired int                  `json:"desired"`
	Running int                  `json:"running"`
	Healthy int                  `json:"healthy"`
	Updated int                  `json:"updated"` // live replicas of the target spec
	Rollout cluster.RolloutState `json:"rollout"` // "" | progressing | paused | done
	Reason  string               `json:"reason"`
	Code    Code                 `json:"code,omitempty"`
	// Revision is the revision whose spec the service runs, or is being updated to. It is "" while the service is being removed.
	Revision string `json:"revision,omitempty"`
	// Restarts and OOMKills are totals over the slots. A slot's counts start again when its replica is
	// updated or moved.
	Restarts  int  `json:"restarts"`
	OOMKills  int  `json:"oom_kills"`
	CrashLoop bool `json:"crash_loop"` // true if any slot is in a crash loop
	// CPULimit (cores) and MemoryLimit (bytes) apply to each replica. They are 0 if there is no limit.
	CPULimit    float64 `json:"cpu_limit,omitempty"`
	MemoryLimit int64   `json:"memory_limit,omitempty"`
	// Note is additional information that does not indicate a failure, for example that each
	// replica has its own data.
	Note string `json:"note"`
	// LastFailure is set after an outage has ended for lack of requests, until a request is served.
	LastFailure *time.Time `json:"last_failure,omitempty"`
	// MissingURLs is set for a day after many URLs that were served before have got status 404.
	MissingURLs *MissingURLs `json:"missing_urls,omitempty"`
	// FailingPaths lists the paths whose requests have failed most. A reader who may not read logs does not get it.
	FailingPaths []traffic.FailingPath `json:"failing_paths,omitempty"`
	// CanaryNote is set if the last rollout's canary passed because it had too few requests.
	CanaryNote string    `json:"canary_note,omitempty"`
	Replicas   []Replica `json:"replicas"`
}

// MissingURLs is the warning that a service may have lost data; see traffic.MissingURLs.
type MissingURLs struct {
	Since time.Time `json:"since"`
	// Percent is the share of the requests at the alarm. It is 0 once the URLs are served again.
	Percent uint32 `json:"percent"`
	Reason  string `json:"reason"`
	Code    Code   `json:"code"` // always CodeMissingURLs
	// Rollback undoes the release after which the URLs went missing. It is nil if there is no such release.
	Rollback *Step `json:"rollback,omitempty"`
}

// Summary returns the words that follow the name of the service or its deployment in a message.
func (m *MissingURLs) Summary() string {
	if m.Rollback != nil {
		return "has missing pages"
	}
	return "may have lost data"
}

// Completed reports whether a service is a job whose replicas have all completed, such as a migration.
func (s *Service) Completed() bool {
	return len(s.Replicas) > 0 && s.Healthy >= s.Desired && !slices.ContainsFunc(s.Replicas, func(r Replica) bool { return r.Phase != cluster.Complete })
}

// Replica is one replica.
type Replica struct {
	ID          string        `json:"id"`
	Slot        int           `json:"slot"`
	Node        string        `json:"node"`
	Phase       cluster.Phase `json:"phase"`
	Reason      string        `json:"reason"`
	Code        Code          `json:"code,omitempty"`
	Revision    string        `json:"revision"`
	SpecHash    string        `json:"spec_hash"`
	Image       string        `json:"image"` // differs from the service's image during a rollout; "" if the spec is unknown
	ContainerID string        `json:"container_id"`
	Address     string        `json:"address"`
	StartedAt   *time.Time    `json:"started_at"`
	// Digest is REPOSITORY@DIGEST of the image that the container runs, or the ID of an image that is in no registry.
	Digest string `json:"digest,omitempty"`
	// Restarts is null if the replica is the first to run its spec in its slot.
	Restarts *Restarts `json:"restarts"`
}

// RegistryDigest returns the digest under which a registry serves the replica's image, such as "sha256:…". It returns "" for an
// image that was built or loaded on the node.
func (r *Replica) RegistryDigest() string {
	_, digest, _ := strings.Cut(r.Digest, "@")
	return digest
}

// ShortDigest abbreviates a digest for display.
func ShortDigest(digest string) string {
	return fmt.Sprintf("%.12s", digest[strings.LastIndex(digest, ":")+1:])
}

// Restarts describes how often a replica was restarted.
type Restarts struct {
	Count    int       `json:"count"`
	Since    time.Time `json:"since"` // when the exit that caused the first restart was recorded
	Reason   string    `json:"reason"`
	Code     Code      `json:"code,omitempty"`
	ExitCode int       `json:"exit_code"` // ExitCode and Reason describe the most recent exit
	OOMKills int       `json:"oom_kills"` // the restarts that followed an out-of-memory kill
}
