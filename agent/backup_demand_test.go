package agent

import (
	"context"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
)

// fakeDemands is the part of the state that requests backups. Its slices are never modified in
// place.
type fakeDemands struct {
	tags     []cluster.RunRequest
	results  []cluster.BackupResult
	services []cluster.Service
	refuse   error // returned by BackupResult
}

func (d fakeDemands) RunRequests() []cluster.RunRequest     { return d.tags }
func (d fakeDemands) BackupResults() []cluster.BackupResult { return d.results }
func (d fakeDemands) Services() []cluster.Service           { return d.services }

func (s *fakeState) BackupResult(_ context.Context, r *cluster.ReportBackupResult) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.demanded.refuse != nil {
		return s.demanded.refuse
	}
	others := slices.DeleteFunc(slices.Clone(s.demanded.results), func(o cluster.BackupResult) bool {
		return o.DataName == r.Result.DataName && o.Request == r.Result.Request
	})
	s.demanded.results = append(others, r.Result)
	s.changedLocked()
	return nil
}
