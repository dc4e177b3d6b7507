package desired

import (
	"slices"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
)

// CanaryField is the key of a service that sets Service.Canary.
const CanaryField = "x-jaco-canary"

// The limits of x-jaco-canary. A shorter period could not hold the warm-up and three rounds of the comparison.
const (
	MinCanary = 30 * time.Second
	MaxCanary = time.Hour
)

// readCanary reads x-jaco-canary.
func readCanary(b *builder, svc types.ServiceConfig) time.Duration {
	value, isSet := svc.Extensions[CanaryField]
	if !isSet {
		return 0
	}
	var d types.Duration
	err := d.DecodeMapstructure(value)
	period := time.Duration(d)
	if err != nil || value == nil || period != 0 && (period < MinCanary || period > MaxCanary) {
		b.failf([]string{"services", svc.Name, CanaryField}, "must be a duration from 30s to 1h, or 0s to turn the canary off")
	}
	return period
}

// noteUselessCanaries reports and turns off each x-jaco-canary that could never fail a rollout.
func noteUselessCanaries(b *builder, d *Deployment) {
	for i := range d.Services {
		s := &d.Services[i]
		isHTTPRoute := func(r Route) bool { return r.Service == s.Name && r.Listen == 0 }
		var why string
		report := b.warnf
		switch {
		case s.Canary == 0:
			continue
		case s.StopsFirst() || s.IsExclusive():
			why = "the old replica stops before the new replica starts"
		case s.Update.FailureAction == Continue:
			why = "failure_action is continue"
		case !slices.ContainsFunc(d.Routes, isHTTPRoute): // as is usual in some environments
			report, why = b.notef, "the service has no HTTP route"
		default:
			warnOfDirectedRequests(b, d, s)
			continue
		}
		s.Canary = 0
		report([]string{"services", s.Name, CanaryField}, "has no effect, because %s", why)
	}
}

// warnOfDirectedRequests warns if every HTTP route of a service has a setting that chooses the replica. A canary compares only
// the requests for which the ingress chooses at random.
func warnOfDirectedRequests(b *builder, d *Deployment, s *Service) {
	isCompared := func(r Route) bool {
		isDirected := r.LocalFirst || r.Options != nil && r.Options.Sticky
		return r.Service == s.Name && r.Listen == 0 && !isDirected
	}
	if !slices.ContainsFunc(d.Routes, isCompared) {
		b.warnf([]string{"services", s.Name, CanaryField},
			"may pass with too few requests to compare, because requests that sticky or local_first directs to a replica do not count")
	}
}
