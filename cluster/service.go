package cluster

import (
	"fmt"
	"reflect"

	"github.com/jaco-sh/jaco/signing"
)

// DataBranch identifies the data in one volume of a deployment.
type DataBranch struct {
	DockerName string // the volume's name on the engine
	Branch     uint64 // Lineage.Branch of the copy that services use; 0 if unknown
}

func services() table[Service] {
	return table[Service]{
		in:         func(t *tables) *rows { return &t.services },
		key:        func(s *Service) string { return serviceKey(s.Deployment, s.Name) },
		deployment: func(s *Service) string { return s.Deployment },
		indexes:    map[string]func(*Service) string{moveTargetIndex: moveTarget},
	}
}

// serviceKey returns a service's key in its table and in Expectation.
func serviceKey(deployment, service string) string { return deployment + "/" + service }

// putService replaces a service's record. An identical record changes nothing. NextSerial must
// not decrease, or replica ids would be reused.
func (t *applier) putService(s Service) error {
	if err := checkKey(ServiceKey{s.Deployment, s.Name}); err != nil {
		return err
	}
	s.CreateIndex, s.ModifyIndex = t.index, t.index
	var restart RunID
	if old := services().get(t.tables, serviceKey(s.Deployment, s.Name)); old != nil {
		restart = old.Request
		if s.NextSerial < old.NextSerial {
			return fmt.Errorf("%w: service %s/%s: next serial %d is below %d",
				ErrInvalid, s.Deployment, s.Name, s.NextSerial, old.NextSerial)
		}
		s.CreateIndex, s.ModifyIndex = old.CreateIndex, old.ModifyIndex
		if reflect.DeepEqual(s, *old) {
			return nil
		}
		s.ModifyIndex = t.index
	}
	if err := t.beginRollingAction(signing.ActionRestart, ServiceKey{s.Deployment, s.Name}, restart, s.Request); err != nil {
		return err
	}
	t.changed = true
	return services().put(t.tables, s)
}

// dropService deletes a service's record. It fails while the service has replicas. Deleting the
// record resets NextSerial, so new replicas could otherwise reuse the serials of the remaining
// replicas.
func (t *applier) dropService(k ServiceKey) error {
	key := serviceKey(k.Deployment, k.Service)
	if services().get(t.tables, key) == nil {
		return fmt.Errorf("%w: no service %s to drop", ErrConflict, key)
	}
	var left *Replica
	replicas().walk(t.tables, func(r *Replica) bool {
		if r.Service == k.Service {
			left = r
		}
		return left == nil
	}, indexed("deployment", k.Deployment))
	if left != nil {
		return fmt.Errorf("%w: service %s still has replica %s", ErrConflict, key, left.ID)
	}
	t.changed = true
	return services().drop(t.tables, key)
}

// hasSchedule reports whether the record tracks a job's scheduled runs.
//
// A job with triggers has one replica per run, and the replica records when the run was due. The
// plan that creates the replica also advances Service.Decided, so a new leader neither skips nor
// repeats the run.
