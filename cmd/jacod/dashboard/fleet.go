package dashboard

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/signing"
)

// fleetPage is the data of fleet.html: one page of the deployment list, with the most urgent folder first.
type fleetPage struct {
	Pending  []pendingCard
	Waiting  []waitingCard
	Problems []problemCard
	Find     string
	Filters  []fleetFilter
	Rows     []fleetRow
	// Healthy is the number of healthy deployments, regardless of the filters. Total omits free preview environments.
	Healthy, Total int
	FreePreviews   int
	Matches        int // number of matching deployments on all pages
	// Previous and Next are the URLs of the previous and next page, or "" if there is none.
	Previous, Next string
}

// fleetRow is one deployment in the list.
type fleetRow struct {
	*status.Deployment
	Route        *status.Route // the first route that a browser can open, or else the first route; nil without routes
	MoreRoutes   int
	IsFurther    bool     // the row above has another environment of the same folder
	FreePreviews int      // of the folder; set only in its first row
	Waiting      []string // see waitingCard.Kind
}

func newFleetRow(d *status.Deployment, routes []*status.Route) fleetRow {
	if len(routes) == 0 {
		return fleetRow{Deployment: d}
	}
	i := slices.IndexFunc(routes, func(r *status.Route) bool { return r.URL() != "" && r.RedirectTo == "" })
	return fleetRow{Deployment: d, Route: routes[max(i, 0)], MoreRoutes: len(routes) - 1}
}

// ShowsReason reports whether the row has a line with its reason. One card reports a waiting change for all environments.
func (r fleetRow) ShowsReason() bool {
	return r.Reason != "" && (r.Environment == "" || r.Sync != status.AxisAwaitingApproval)
}

// Image returns the image that runs behind the row's route, or in its first service, without the registry and path.
func (r fleetRow) Image() string {
	if len(r.Services) == 0 {
		return ""
	}
	s := &r.Services[max(0, slices.IndexFunc(r.Services, func(s status.Service) bool { return r.Route != nil && s.Name == r.Route.Service }))]
	image := s.Image
	if i := slices.IndexFunc(s.Replicas, func(r status.Replica) bool { return tone(string(r.Phase)) == "good" }); i >= 0 {
		image = cmp.Or(s.Replicas[i].Image, image)
	}
	image = shortImage(image)
	return image[strings.LastIndex(image, "/")+1:]
}

func routesByDeployment(all []status.Route) map[string][]*status.Route {
	routes := map[string][]*status.Route{}
	for i := range all {
		routes[all[i].Deployment] = append(routes[all[i].Deployment], &all[i])
	}
	return routes
}

// fleetFilter is a link that filters the deployment list by state.
type fleetFilter struct {
	Name, URL string
	Count     int
	Selected  bool
}

const (
	maxRows       = 100 // deployments on one page
	maxFleetLines = 3   // log lines of a failed replica on the start page
)

// serveFleet serves the start page, which lists the deployments.
func (d *Dashboard) serveFleet(w http.ResponseWriter, r *http.Request) {
	p := page{Title: "Fleet", Menu: "/", Status: d.statusFor(r)}
	if p.Status != nil {
		waiting := waitingCards(p.Status, viewerOf(r))
		data := newFleetPage(p.Status.Deployments, routesByDeployment(p.Status.Routes), waiting, r.URL.Query())
		data.Pending = d.pendingCards(r.Context(), p.Status, p.Status.Sync.Pending)
		data.Problems = fleetCards(p.Status)
		d.addFailedLines(r, data.Problems, maxFleetLines)
		p.Data = data
	}
	d.renderPage(w, r, "fleet.html", p)
}

func newFleetPage(all []status.Deployment, routes map[string][]*status.Route, waiting []waitingCard,
	query url.Values) fleetPage {
	find, show := strings.TrimSpace(query.Get("find")), query.Get("show")
	f := fleetPage{Find: find, Waiting: waiting}
	kinds := waitingKinds(waiting)
	address := func(show string, from int) string {
		to := url.Values{}
		for name, value := range map[string]string{"find": find, "show": show} {
			if value != "" {
				to.Set(name, value)
			}
		}
		if from > 0 {
			to.Set("from", strconv.Itoa(from))
		}
		return "/?" + to.Encode()
	}
	var matches []*status.Deployment
	counts := map[string]int{}
	free := map[string]int{} // by folder
	folders := status.GroupEnvironments(all)
	slices.SortStableFunc(folders, func(a, b []*status.Deployment) int { return cmp.Compare(urgency(b), urgency(a)) })
	for _, state := range slices.Concat(folders...) {
		if state.IsFreePreview() {
			free[state.FolderName()]++
			f.FreePreviews++
			continue
		}
		f.Total++
		if state.Health == status.HealthHealthy {
			f.Healthy++
		}
		if !matchesSearch(state, routes[state.Name], find) {
			continue
		}
		kind := [...]string{"", "moving", "attention", "attention"}[max(rank(tone(string(state.Health))), rank(tone(string(state.Sync))))]
		if state.IsFailing() || len(kinds[state.Name]) > 0 {
			kind = "attention"
		}
		counts[""]++
		if kind != "" {
			counts[kind]++
		}
		if show == "" || show == kind {
			matches = append(matches, state)
		}
	}
	for _, choice := range []struct{ show, name string }{{"", "All"}, {"attention", "Needs attention"}, {"moving", "In progress"}} {
		f.Filters = append(f.Filters, fleetFilter{choice.name, address(choice.show, 0), counts[choice.show], show == choice.show})
	}
	from, _ := strconv.Atoi(query.Get("from")) // an invalid number selects the first page
	from = min(max(from, 0), max(len(matches)-1, 0)) / maxRows * maxRows
	if from > 0 {
		f.Previous = address(show, from-maxRows)
	}
	if from+maxRows < len(matches) {
		f.Next = address(show, from+maxRows)
	}
	f.Matches = len(matches)
	for i, state := range matches[from:min(from+maxRows, len(matches))] {
		row := newFleetRow(state, routes[state.Name])
		row.Waiting = kinds[state.Name]
		row.IsFurther = i > 0 && f.Rows[i-1].FolderName() == state.FolderName()
		if !row.IsFurther {
			row.FreePreviews = free[state.FolderName()]
		}
		f.Rows = append(f.Rows, row)
	}
	return f
}

// matchesSearch reports whether a deployment's name, health, sync state, revision, reason,
// signers, images or domains contain text, ignoring case.
func matchesSearch(d *status.Deployment, routes []*status.Route, text string) bool {
	if text == "" {
		return true
	}
	fields := append([]string{d.Name, signing.QualifiedName(d.Folder, d.Environment), string(d.Health), string(d.Sync), d.Revision, d.Reason}, d.Signers...)
	for i := range d.Services {
		fields = append(fields, d.Services[i].Image)
	}
	for _, r := range routes {
		fields = append(fields, r.Domain)
	}
	text = strings.ToLower(text)
	return slices.ContainsFunc(fields, func(field string) bool { return strings.Contains(strings.ToLower(field), text) })
}

// urgency ranks a folder by the health and then by the sync state of its worst environment, apart from previews. Higher is
// more urgent, and 0 means healthy and synced.
func urgency(environments []*status.Deployment) (worst int) {
	for _, d := range environments {
		if d.Preview == nil {
			worst = max(worst, rank(tone(string(d.Health)))*4+rank(tone(string(d.Sync))))
		}
	}
	return worst
}

func rank(tone string) int { return slices.Index([]string{"good", "busy", "warn", "bad"}, tone) }
