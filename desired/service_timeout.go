package desired

import (
	"fmt"
	"strconv"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
)

const timeoutField = "x-jaco-timeout"

// applyTimeout reads x-jaco-timeout. A time limit shows that the service is meant to finish, so the
// service becomes a job unless its restart policy restarts it after a success.
func (b *builder) applyTimeout(s *Service, svc types.ServiceConfig) {
	limit, ok := svc.Extensions[timeoutField]
	if !ok {
		return
	}
	at, text := []string{"services", svc.Name, timeoutField}, fmt.Sprint(limit)
	var d types.Duration
	switch number, err := strconv.ParseUint(text, 10, 32); {
	case err == nil && number > 0:
		b.failf(at, "%s needs a unit: write %[1]ss for seconds or %[1]sm for minutes", text)
	case d.DecodeMapstructure(limit) != nil, time.Duration(d) < time.Second, time.Duration(d) > maxDuration:
		b.failf(at, "must be a duration with a unit, like 10m, between 1s and 366d; remove the field for no limit")
	default:
		s.Timeout = time.Duration(d)
		s.Job = s.Job || s.Restart.Condition != RestartAny
	}
}

// checkTimeouts refuses a time limit on a service that is not a job. It must run after
// markAwaitedJobs.
func (b *builder) checkTimeouts(d *Deployment) {
	for i := range d.Services {
		if s := &d.Services[i]; s.Timeout > 0 && !s.Job {
			b.failf([]string{"services", s.Name, timeoutField}, `only a service that runs to completion can have a time limit: set restart: "no", or remove the field`)
		}
	}
}
