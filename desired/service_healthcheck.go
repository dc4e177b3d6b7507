package desired

import "github.com/compose-spec/compose-go/v2/types"

// HealthcheckDefaults records which fields of a Healthcheck hold the engine's default because the
// compose file does not set them. The spec hash covers those defaults, so they cannot be left zero.
type HealthcheckDefaults struct{ Interval, Timeout, Retries bool }

func healthcheckDefaults(check *types.HealthCheckConfig) HealthcheckDefaults {
	if check == nil {
		return HealthcheckDefaults{}
	}
	return HealthcheckDefaults{
		Interval: check.Interval == nil || *check.Interval == 0,
		Timeout:  check.Timeout == nil || *check.Timeout == 0,
		Retries:  check.Retries == nil || *check.Retries == 0,
	}
}

// DeclaredHealthcheck returns the healthcheck with only the fields that the compose file sets. The
// engine takes each zero field from the image's HEALTHCHECK.
func (s *Service) DeclaredHealthcheck() *Healthcheck {
	if s.Container.Healthcheck == nil {
		return nil
	}
	h := *s.Container.Healthcheck
	if s.HealthcheckDefaults.Interval {
		h.Interval = 0
	}
	if s.HealthcheckDefaults.Timeout {
		h.Timeout = 0
	}
	if s.HealthcheckDefaults.Retries {
		h.Retries = 0
	}
	return &h
}
