package consensus

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// moreUpToDate reports whether the log that ends at e is more up to date than the other log, by
// raft's rule: first by term, then by index.
func moreUpToDate(e, than cluster.LogEnd) bool {
	return e.Term > than.Term || e.Term == than.Term && e.Index > than.Index
}

// Survivor is a server that is still reachable in a cluster without a leader.
type Survivor struct {
	Name  string
	Log   cluster.LogEnd
	Epoch uint64
	// Voter is true if the server is a voter in its own copy of the membership. It may have been
	// promoted by an entry that the recovering node lacks.
	Voter bool
}

// RecoveryInput is the input of PlanRecovery.
type RecoveryInput struct {
	// Node is the node on which the recovery was requested. Term is that node's current raft term,
	// Log is the end of its log, and Servers is its copy of the raft membership.
	Node    string
	Term    uint64
	Log     cluster.LogEnd
	Servers []Server
	// Leader is the leader that a majority follows, or "" if there is none.
	Leader    string
	Survivors []Survivor
}

// Recovery describes how a cluster continues with a single voter, whose log becomes authoritative.
type Recovery struct {
	Epoch uint64
	// Term is the term of the entry that holds the new membership.
	Term uint64
	// Log is the end of the log before the recovery.
	Log     cluster.LogEnd
	Servers []Server
	// Lost lists the unreachable voters, which the recovery excludes.
	Lost []string
	// Ahead lists the surviving non-voters whose logs are more up to date than the recovering
	// node's log. The recovery discards their additional entries.
	Ahead []string
}

// ErrNoRecovery is wrapped by every error of PlanRecovery. Those errors add the reason and a
// remedy.
var ErrNoRecovery = errors.New("nothing was changed")

// PlanRecovery decides whether a node may continue as the only voter, and returns the new
// membership. Unreachable voters are excluded from it. PlanRecovery is a pure function.
func PlanRecovery(in RecoveryInput) (Recovery, error) {
	r := Recovery{Epoch: EpochOf(in.Term) + 1, Log: in.Log}
	answers := map[string]Survivor{}
	for _, s := range in.Survivors {
		answers[s.Name] = s
	}
	voters := Voters(in.Servers)
	var alive []string
	for _, name := range voters {
		if _, ok := answers[name]; ok || name == in.Node {
			alive = append(alive, name)
		}
	}
	if err := in.checkAllowed(voters, alive); err != nil {
		return r, fmt.Errorf("%w: %w", ErrNoRecovery, err)
	}
	r.Term = r.Epoch*epochTerms + uint64(slices.Index(voters, in.Node)%10)*recovererTerms
	for _, s := range in.Servers {
		answer, ok := answers[s.Name]
		if s.Voter && !ok && s.Name != in.Node {
			r.Lost = append(r.Lost, s.Name)
			continue
		}
		if moreUpToDate(answer.Log, in.Log) {
			r.Ahead = append(r.Ahead, s.Name)
		}
		s.Voter = s.Name == in.Node
		r.Servers = append(r.Servers, s)
	}
	return r, nil
}

// Restored returns the Recovery for a cluster that has lost all its servers and is restored from a
// saved state. The parameter log identifies the last entry in that state. The given server becomes
// the only member, and may be a different machine than before.
func Restored(server Server, log cluster.LogEnd, now time.Time) Recovery {
	server.Voter = true
	r := Recovery{Epoch: EpochOf(log.Term) + 1, Log: log, Servers: []Server{server}}
	// Derive the term from the current time, so that two machines that restore the same state use
	// different terms.
	r.Term = r.Epoch*epochTerms + uint64(now.Unix())%recovererTerms
	return r
}

// checkAllowed returns the reason why the node must not recover the cluster, or nil if it may.
func (in *RecoveryInput) checkAllowed(voters, alive []string) error {
	for _, s := range in.Survivors {
		if s.Epoch > EpochOf(in.Term) {
			return fmt.Errorf("node %s belongs to a cluster that was already recovered: run `jaco status` on that node", s.Name)
		}
	}
	if in.Leader != "" {
		return fmt.Errorf("the cluster has a leader, %s, and a majority: remove lost nodes by a signed commit in cluster.yaml", in.Leader)
	}
	if !slices.Contains(voters, in.Node) {
		if len(alive) == 0 {
			return fmt.Errorf("node %s is not a voter, and no voter (%s) is reachable: only a voter can decrypt the cluster's secrets; start a voter, "+
				"or restore a backup of the cluster's state on a new machine with `jaco bootstrap restore --target FILE`; "+
				"without a backup, create a new cluster (see docs/operate/disaster-recovery.md#no-voter-is-left)",
				in.Node, strings.Join(voters, ", "))
		}
		return fmt.Errorf("node %s is not a voter: run this on %s", in.Node, strings.Join(alive, " or "))
	}
	if len(alive) >= majority(len(voters)) {
		return fmt.Errorf("%s of the voters %s %s reachable: that is a majority, which can elect a leader without a recovery; run `jaco status` to see why it has not",
			strings.Join(alive, " and "), strings.Join(voters, ", "), oneOrMany(len(alive), "is", "are"))
	}
	longest, log := in.Node, in.Log
	for _, s := range in.Survivors {
		votes := s.Voter || slices.Contains(voters, s.Name)
		if votes && moreUpToDate(s.Log, log) {
			longest, log = s.Name, s.Log
		}
	}
	if longest != in.Node {
		return fmt.Errorf("node %s has a longer log (up to entry %d, this node up to %d): run this command on that node", longest, log.Index, in.Log.Index)
	}
	return nil
}

func oneOrMany(n int, one, many string) string {
	if n == 1 {
		return one
	}
	return many
}
