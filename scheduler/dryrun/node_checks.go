package dryrun

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/jaco-sh/jaco/desired"
)

// fetchOptions matches the options of curl and wget that change neither the request's target nor its headers.
const fetchOptions = `(?: +(?:-[fsSq]+|-nv|--(?:fail|silent|show-error|quiet|spider|no-verbose)|` +
	`(?:-[mtT]|--tries|--timeout|--max-time)[ =]?\d+|(?:-[fsSq]*[oO]|--output|2?>) ?(?:-|/dev/null|&1)))*`

var (
	// fetchCommand matches a command that only fetches a URL of its own container. It captures the port and the path.
	fetchCommand = regexp.MustCompile(`^(?:/usr/bin/)?(?:curl|wget)` + fetchOptions +
		` +["']?(?:http://)?(?:localhost|127\.0\.0\.1|0\.0\.0\.0)(?::(\d+))?(/[\w./-]*)?["']?` + fetchOptions + `(?: *\|\| *exit 1)?$`)
	// checksStatus matches a command that fails for an HTTP error. Without --fail, curl accepts every status.
	checksStatus = regexp.MustCompile(`^\S*wget | --fail| -[sS]*f`)
)

// nodeCheckSuggestions suggests x-jaco-healthcheck for each healthcheck that is new in its folder, and only calls curl or wget.
func nodeCheckSuggestions(before, after openFleet) []string {
	known := map[string]bool{}
	for _, r := range replaceableChecks(before) {
		known[r.subject] = true
	}
	return riskWarnings(slices.DeleteFunc(replaceableChecks(after), func(r risk) bool { return known[r.subject] }), nil)
}

func replaceableChecks(fleet openFleet) (risks []risk) {
	for _, d := range fleet {
		for i := range d.Services {
			if line := equivalentNodeCheck(&d.Services[i]); line != "" {
				risks = append(risks, risk{
					problem: "Docker starts a process for each healthcheck of",
					subject: cmp.Or(d.Folder, d.Name) + "/" + d.Services[i].Name,
					fix: "This line costs far less CPU time, but its requests do not come from 127.0.0.1. " +
						"JACO tries it on the running replicas first: `" + line + "`",
				})
			}
		}
	}
	return risks
}

// equivalentNodeCheck returns the line of a compose file that replaces a service's healthcheck, or "".
func equivalentNodeCheck(s *desired.Service) string {
	check := s.DeclaredHealthcheck()
	hasCommand := check != nil && len(check.Test) > 1
	if !hasCommand || s.Container.NodeCheck != nil || s.BehindTraefik() {
		return ""
	}
	command := strings.TrimSpace(strings.Join(check.Test[1:], " "))
	match := fetchCommand.FindStringSubmatch(command)
	if match == nil || !checksStatus.MatchString(command) {
		return ""
	}
	fields := []string{"path: " + cmp.Or(match[2], "/"), "port: " + cmp.Or(match[1], "80")}
	add := func(isSet bool, name, value string) {
		if isSet {
			fields = append(fields, name+": "+value)
		}
	}
	add(check.Interval > 0, "interval", max(check.Interval, desired.MinNodeCheckInterval).String())
	add(check.Timeout > 0, "timeout", check.Timeout.String())
	add(check.Retries > 0, "retries", strconv.Itoa(check.Retries))
	add(check.StartPeriod > 0, "start_period", check.StartPeriod.String())
	return fmt.Sprintf("%s: {%s}", desired.NodeCheckField, strings.Join(fields, ", "))
}
