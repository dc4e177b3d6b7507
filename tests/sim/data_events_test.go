package sim

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
)

// event is something that really happened in a history, as opposed to a step that was only tried.
type event string

const (
	eventHistory                  event = "history"
	eventRestoreByTime            event = "restore by time"
	eventRestoreLatest            event = "restore of latest"
	eventRestoreNone              event = "return by restore: none"
	eventHome                     event = "return by x-jaco-home"
	eventOtherSwitch              event = "other announced switch"
	eventRevert                   event = "revert"
	eventRename                   event = "rename"
	eventRollback                 event = "rollback"
	eventRollbackWithRestore      event = "rollback of a commit with a restore"
	eventDowngrade                event = "downgrade by tag"
	eventMove                     event = "move"
	eventFailover                 event = "failover"
	eventNodeReturn               event = "node return"
	eventInterrupted              event = "node lost during a move or restore"
	eventRetention                event = "backup removed by retention"
	eventVerificationFailed       event = "failed verification"
	eventRestoreFailed            event = "failed restore"
	eventOtherCluster             event = "backup of the other cluster"
	eventGiveUp                   event = "Give-Up"
	eventVolumeRemoved            event = "docker volume rm"
	eventRefused                  event = "commit refused by plan"
	eventEndedServing             event = "ended serving"
	eventDiskLost                 event = "loss of the live copy's disk"
	eventAllNodesLost             event = "loss of all nodes"
	eventOutdatedCopySurvived     event = "recovery with an outdated copy"
	eventNewerCommit              event = "recovery with a newer commit"
	eventNewerRestore             event = "recovery with a newer restore"
	eventNewerBackup              event = "recovery with a newer backup"
	eventNewerDeployment          event = "recovery with a newer deployment"
	eventNewerPassword            event = "recovery with a newer password"
	eventLostGivenUp              event = "Give-Up of lost data"
	eventRecovered                event = "service back after a loss"
	eventLatestDuringVerification event = "restore of latest beside an unverified bad backup"
	eventKeyRotation              event = "key rotation"
	eventEnvironmentRenamed       event = "environment renamed"
	eventPrunedEnvironmentRenamed event = "environment with x-jaco-prune renamed"
	eventHostPathNodeLost         event = "loss of the node with a host path"
	eventPlannedBackup            event = "planned backup restored"
	eventPlannedVolume            event = "planned volume in use"
	eventRemedyRestore            event = "remedy: x-jaco-restore"
	eventRemedyHome               event = "remedy: x-jaco-home"
	eventRemedyFrom               event = "remedy: x-jaco-from"
	eventRemedyPassword           event = "remedy: previous_passwords"
	eventRemedyOther              event = "other remedy"
)

var (
	// requiredEvents must all occur in a long run.
	requiredEvents = []event{
		eventHistory, eventRestoreByTime, eventRestoreLatest, eventRestoreNone, eventHome, eventRevert, eventRename, eventRollback,
		eventRollbackWithRestore, eventMove, eventFailover, eventNodeReturn, eventRetention, eventVerificationFailed, eventRestoreFailed,
		eventInterrupted, eventOtherCluster, eventGiveUp, eventVolumeRemoved, eventEndedServing,
		eventDiskLost, eventAllNodesLost, eventNewerCommit, eventNewerRestore, eventNewerBackup, eventNewerDeployment, eventNewerPassword,
		eventLostGivenUp, eventRecovered, eventLatestDuringVerification, eventKeyRotation, eventEnvironmentRenamed,
		eventPrunedEnvironmentRenamed, eventPlannedBackup, eventPlannedVolume, eventRemedyRestore, eventRemedyFrom, eventRemedyPassword,
		eventHostPathNodeLost, eventOutdatedCopySurvived, eventDowngrade,
	}
	optionalEvents = []event{eventRemedyHome, eventRemedyOther, eventOtherSwitch, eventRefused}
)

// countSwitch counts a change of the live copy that a commit caused.
func (d *dataRun) countSwitch(next *database) {
	c, restored := d.file(), d.restoredInto[next.place] && !d.wasLive[next.place]
	switch {
	case restored && strings.HasSuffix(next.place.volume, ".latest"):
		d.count(eventRestoreLatest)
	case restored:
		d.count(eventRestoreByTime)
	case c.home == next.place.node && next.place.volume == d.live.place.volume:
		d.count(eventHome)
	case c.restore == "none":
		d.count(eventRestoreNone)
	default:
		d.count(eventOtherSwitch)
	}
}

// eventCounts counts the events of all histories.
type eventCounts struct {
	mu     sync.Mutex // guards the field below
	counts map[event]int
}

func (e *eventCounts) count(kind event) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.counts[kind]++
}

// report prints the counts. It fails a long run in which a kind of event never happened.
func (e *eventCounts) report(t *testing.T) {
	const longRun = 100
	for _, kind := range slices.Concat(requiredEvents, optionalEvents) {
		fmt.Printf("%8d  %s\n", e.counts[kind], kind) // t.Log would need -v, which prints every history
		if e.counts[kind] == 0 && e.counts[eventHistory] >= longRun && slices.Contains(requiredEvents, kind) {
			t.Errorf("%q never happened in %d histories", kind, e.counts[eventHistory])
		}
	}
}
