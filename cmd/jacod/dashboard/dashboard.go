// Package dashboard serves the read-only web UI, which shows what runs on each node, why, and who
// approved it. It exposes only data that a read token may read, and apart from login and logout it
// accepts only GET requests. Pages are rendered on the server and work without JavaScript. The
// script adds live updates and keeps the session on the loopback listener.
package dashboard

import (
	"bytes"
	"cmp"
	"context"
	"embed"
	"fmt"
	"html/template"
	"io/fs"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"time"
	"unicode"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/history"
	"github.com/jaco-sh/jaco/cluster/proof"
	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/status"
)

//go:embed assets pages
var files embed.FS

// Source provides the data of the node that serves the dashboard.
type Source interface {
	// Status returns the cluster status, or nil if the node is not in a cluster yet.
	Status() *status.Status
	// Changed returns two channels: the first is closed when the cluster state changes, the second
	// when the node's view (its verified desired state) changes. A status that is read after the
	// call stays current until either channel is closed. Both channels are nil if the node is not
	// in a cluster yet.
	Changed() (state, view <-chan struct{})
	// Audit passes every audit record that matches the filter to the callback.
	Audit(ctx context.Context, filter cluster.AuditFilter, each func(cluster.AuditRecord) error) error
	History
	Tokens
}

// History provides past revisions, audit proofs, usage and logs. Errors wrap cluster.ErrNotFound if
// the requested object is unknown.
type History interface {
	// Revisions returns one page of a deployment's revisions. The result is never nil.
	Revisions(ctx context.Context, query history.Query) *history.Page
	TraceRevision(ctx context.Context, revision string, nodes []status.Node) (*proof.RevisionTrace, error)
	// Review describes the waiting change of a deployment, of cluster.yaml or of the trust policy.
	Review(ctx context.Context, unit string) (*review.Review, error)
	ProveEntry(ctx context.Context, number uint64) (*cluster.EntryProof, error)
	// Usage returns a deployment's resource usage over the last day.
	//
	// LastLines passes the latest log lines of every replica to the callback, merged in time order.
	// The parameter tail is the number of lines per replica.
	Usage(ctx context.Context, deployment string) (*status.Usage, error)
	LastLines(ctx context.Context, deployment, service string, tail int, each func(LogLine) error) error
}

// statusCacheTTL is how long a status is cached while the cluster state and the view are unchanged.
// The cache must expire even then, because a status includes heartbeats, which are not in the raft
// log.
const statusCacheTTL = 5 * time.Second

// Dashboard serves the web UI. Call Close to end its event streams.
type Dashboard struct {
	source Source
	clock  func() time.Time
	// pages parses the templates on first use, because most nodes never serve a page.
	pages   func() (map[string]*template.Template, error)
	streams chan struct{} // semaphore that limits the open event streams
	closed  chan struct{}
	close   sync.Once

	mu          sync.Mutex // guards the fields below
	status      *status.Status
	statusTime  time.Time
	state, view <-chan struct{}
	usages      map[string]cachedUsage // by deployment
}

// maxStreams limits the number of open event streams. Further pages are still served, but without
// live updates.
const maxStreams = 256

// New returns a Dashboard that reads from source.
func New(source Source, clock func() time.Time) *Dashboard {
	d := &Dashboard{source: source, clock: clock, usages: map[string]cachedUsage{}, streams: make(chan struct{}, maxStreams), closed: make(chan struct{})}
	d.pages = sync.OnceValues(d.parsePages)
	return d
}

// parsePages parses the page templates, and returns them by file name.
func (d *Dashboard) parsePages() (map[string]*template.Template, error) {
	layout, err := template.New("layout.html").Funcs(d.functions()).Funcs(revisionFunctions()).ParseFS(files, "pages/layout.html", "pages/shared/*.html")
	if err != nil {
		return nil, fmt.Errorf("parse the dashboard layout: %w", err)
	}
	names, err := fs.Glob(files, "pages/*.html")
	if err != nil {
		return nil, fmt.Errorf("list the dashboard pages: %w", err)
	}
	pages := map[string]*template.Template{}
	for _, name := range names {
		page, err := layout.Clone()
		if err == nil {
			page, err = page.ParseFS(files, name)
		}
		if err != nil {
			return nil, fmt.Errorf("parse the dashboard page %s: %w", name, err)
		}
		pages[name[len("pages/"):]] = page
	}
	return pages, nil
}

// Close ends the event streams. Pages are still served afterwards.
func (d *Dashboard) Close() { d.close.Do(func() { close(d.closed) }) }

// register adds the handlers to mux. The middleware guard wraps the pages. The middleware open
// wraps the static assets, which contain no cluster data.
func (d *Dashboard) register(mux *http.ServeMux, guard, open func(http.HandlerFunc) http.Handler) {
	for pattern, serve := range map[string]http.HandlerFunc{
		"/{$}": d.serveFleet, "/deployments/{name}": d.serveDeployment, "/deployments/{name}/logs": d.serveLogs, "/revisions/{id}": d.serveRevision,
		"/nodes": d.serveNodes, "/nodes/{name}": d.serveNode, "/audit": d.serveAudit, "/audit/{number}": d.serveAuditEntry, "/events": d.serveEvents,
		"/routes": d.statusPage("routes", "Routes"), "/data": d.statusPage("data", "Data"), "/jobs": d.statusPage("jobs", "Jobs"),
	} {
		mux.Handle("GET "+pattern, guard(serve))
	}
	for _, asset := range []string{"/assets/style.css", "/assets/deployment.css", "/assets/live.js", "/assets/icon.svg"} {
		mux.Handle("GET "+asset, open(http.FileServerFS(files).ServeHTTP)) // the URL path equals the path in the embedded file system
	}
}

// contentSecurityPolicy is the Content Security Policy. A page may load resources from and send
// data to only its own origin, and may not be framed.
const contentSecurityPolicy = "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; " +
	"img-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

func setSecurityHeaders(h http.Header) {
	h.Set("Content-Security-Policy", contentSecurityPolicy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
}

// onlyLocal rejects requests whose Host is not localhost or a loopback address. This prevents DNS
// rebinding, in which a website points its own name at the loopback address to read its visitors'
// dashboards.
func onlyLocal(next http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		host := r.Host
		if name, _, err := net.SplitHostPort(host); err == nil {
			host = name
		}
		if address, err := netip.ParseAddr(host); host != "localhost" && (err != nil || !address.IsLoopback()) {
			http.Error(w, "This dashboard is only available at localhost or a loopback address.\n"+
				"To open it from another machine, forward the port: ssh -L 7080:127.0.0.1:7080 NODE", http.StatusMisdirectedRequest)
			return
		}
		setSecurityHeaders(w.Header())
		next(w, r)
	})
}

// cachedStatus returns the cluster status. It reuses the last status for up to statusCacheTTL if
// nothing has changed.
func (d *Dashboard) cachedStatus() *status.Status {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := d.clock()
	if d.status == nil || now.Sub(d.statusTime) >= statusCacheTTL || now.Before(d.statusTime) || isClosed(d.state) || isClosed(d.view) {
		d.state, d.view = d.source.Changed()
		d.status, d.statusTime = d.source.Status(), now
	}
	return d.status
}

// statusFor returns the part of the status that the viewer may see, or nil if there is no status.
func (d *Dashboard) statusFor(r *http.Request) *status.Status {
	all := d.cachedStatus()
	return status.NewReader(viewerOf(r).scope, all).Status(all)
}

// readerFor returns the filter for the viewer.
func (d *Dashboard) readerFor(r *http.Request) status.Reader {
	return status.NewReader(viewerOf(r).scope, d.cachedStatus())
}

// names returns the last known description of the cluster, whose methods convert the names of deployments.
func (d *Dashboard) names() *status.Cluster {
	d.mu.Lock()
	defer d.mu.Unlock()
	return &cmp.Or(d.status, &status.Status{}).Cluster
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// page is the data passed to every template.
type page struct {
	Title    string
	Menu     string // path of the active menu entry
	LoggedIn bool
	Status   *status.Status
	At       time.Time
	// RefreshSeconds is the refresh interval in seconds for pages whose data changes without a
	// raft log entry. Zero disables periodic refresh.
	RefreshSeconds int
	Data           any
}

// statusPage returns the handler of a page whose template needs only the status.
func (d *Dashboard) statusPage(name, title string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		d.renderPage(w, r, name+".html", page{Title: title, Menu: "/" + name, Status: d.statusFor(r)})
	}
}

// renderPage renders the named template, or the "No cluster" page if there is no status.
func (d *Dashboard) renderPage(w http.ResponseWriter, r *http.Request, name string, p page) {
	if p.Status == nil {
		p.Title = "No cluster"
		d.render(w, r, http.StatusServiceUnavailable, "empty.html", p)
		return
	}
	d.render(w, r, http.StatusOK, name, p)
}

// renderNotFound renders a 404 page with the given text. The page updates live, so it shows the
// object once it exists.
func (d *Dashboard) renderNotFound(w http.ResponseWriter, r *http.Request, p page, text string) {
	p.Data = text
	d.render(w, r, http.StatusNotFound, "message.html", p)
}

func (d *Dashboard) renderError(w http.ResponseWriter, r *http.Request, p page, err error) {
	p.Data = "This node could not load the page: " + err.Error() + ". Try the dashboard of another node."
	d.render(w, r, http.StatusInternalServerError, "message.html", p)
}

func (d *Dashboard) render(w http.ResponseWriter, r *http.Request, code int, name string, p page) {
	p.At, p.LoggedIn = d.clock(), viewerOf(r).loggedIn()
	var out bytes.Buffer
	pages, err := d.pages()
	if err == nil {
		err = pages[name].ExecuteTemplate(&out, "layout.html", p)
	}
	if err != nil {
		http.Error(w, "cannot render the page: "+err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(code)
	_, _ = w.Write(bytes.Map(replaceControl, out.Bytes())) // the client may have disconnected
}

// replaceControl replaces control characters other than newline and tab, and bidirectional
// controls, with U+FFFD. They are invisible but can change how the surrounding text reads.
func replaceControl(r rune) rune {
	if r != '\n' && r != '\t' && (unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r)) {
		return unicode.ReplacementChar
	}
	return r
}
