package dashboard

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster/display"
	"github.com/jaco-sh/jaco/cluster/status"
)

const (
	maxLog = 300 // log lines on the log page
	// searchedLines is how many recent log lines of each replica a search covers.
	searchedLines = 5000
	// logPageTimeout is how long the log page waits for other nodes.
	logPageTimeout = 5 * time.Second
)

// logFilter selects the log lines of a deployment. The other fields are optional.
type logFilter struct {
	Deployment, Service string
	Slot                int
	Replica             string
	Find                string // text that a line must contain, ignoring case
}

// parseLogFilter reads the filter from the URL, or from the login form.
func parseLogFilter(r *http.Request) logFilter {
	f := logFilter{Deployment: r.PathValue("name"), Service: r.FormValue("service"), Find: r.FormValue("find")}
	if slot, err := strconv.Atoi(r.FormValue("slot")); err == nil && slot > 0 {
		f.Slot = slot
	}
	return f
}

// logPage is the data of logs.html.
type logPage struct {
	logFilter
	Services []string
	Lines    []LogLine
	Problem  string
	Limit    int
}

func (d *Dashboard) serveLogs(w http.ResponseWriter, r *http.Request) {
	st, filter := d.statusFor(r), parseLogFilter(r)
	name := d.names().Deployment(filter.Deployment)
	filter.Deployment = name
	p := page{Title: "Log of " + d.names().DisplayName(name), Menu: "/", Status: st, RefreshSeconds: 2}
	if v := viewerOf(r); !v.loggedIn() {
		p.RefreshSeconds, p.Data = 0, loginForm{Deployment: name, Service: filter.Service, Slot: filter.Slot, Problem: v.problem}
		d.render(w, r, http.StatusUnauthorized, "login.html", p)
		return
	}
	if !viewerOf(r).mayReadLogs() {
		p.RefreshSeconds, p.Data = 0, "This login gives no access to logs."
		d.render(w, r, http.StatusForbidden, "message.html", p)
		return
	}
	if st != nil {
		i := slices.IndexFunc(st.Deployments, func(s status.Deployment) bool { return s.Name == name })
		if i < 0 {
			d.renderNotFound(w, r, p, "There is no deployment named "+name+".")
			return
		}
		data := logPage{logFilter: filter, Limit: maxLog}
		for k := range st.Deployments[i].Services {
			data.Services = append(data.Services, st.Deployments[i].Services[k].Name)
		}
		ctx, cancel := context.WithTimeout(r.Context(), logPageTimeout)
		defer cancel()
		var err error
		if data.Lines, err = d.logLines(ctx, filter, maxLog); err != nil {
			data.Problem = err.Error()
		}
		p.Data = data
	}
	d.renderPage(w, r, "logs.html", p)
}

// LogLine is one line of a replica's log.
type LogLine struct {
	Time    time.Time
	Service string
	Slot    int
	Replica string
	Stderr  bool
	Text    string
}

// maxShownBytes is the length at which the dashboard truncates a log line.
const maxShownBytes = 64 << 10

// logLines returns a deployment's latest log lines that match a filter. The parameter most is the
// maximum number of lines.
func (d *Dashboard) logLines(ctx context.Context, f logFilter, most int) ([]LogLine, error) {
	tail := most
	if f.Find != "" {
		tail = searchedLines
	}
	find := strings.ToLower(f.Find)
	var out []LogLine
	err := d.source.LastLines(ctx, f.Deployment, f.Service, tail, func(line LogLine) error {
		if (f.Slot == 0 || line.Slot == f.Slot) && (f.Replica == "" || line.Replica == f.Replica) &&
			(find == "" || strings.Contains(strings.ToLower(line.Text), find)) {
			line.Text = display.Shorten(line.Text, maxShownBytes)
			if out = append(out, line); len(out) > 2*most {
				out = append(out[:0], out[len(out)-most:]...)
			}
		}
		return nil
	})
	return out[max(len(out)-most, 0):], err
}
