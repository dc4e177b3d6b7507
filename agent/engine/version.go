package engine

import (
	"strconv"
	"strings"
)

// ResumesHealthchecks reports whether the engine resumes the healthchecks of running containers after it restarts.
// Docker does so from version 23.
func (i Info) ResumesHealthchecks() bool {
	major, _, _ := strings.Cut(i.Version, ".")
	number, err := strconv.Atoi(major)
	return err == nil && number >= 23
}
