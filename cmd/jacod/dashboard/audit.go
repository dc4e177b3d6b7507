package dashboard

import (
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// maxAudit is the number of records on one audit page.
const maxAudit = 50

// auditPage is the data of audit.html.
type auditPage struct {
	Filter  cluster.AuditFilter
	Since   string
	All     bool // whether the routine records are shown
	Records []cluster.AuditRecord
	// Newest and Older are the URLs of the first and the next page, or "" if there is no such link.
	Newest, Older string
}

func (d *Dashboard) serveAudit(w http.ResponseWriter, r *http.Request) {
	p := page{Title: "Audit", Menu: "/audit", Status: d.statusFor(r)}
	value := func(name string) string { return strings.TrimSpace(r.URL.Query().Get(name)) }
	filter := cluster.AuditFilter{Type: value("type"), Deployment: value("deployment"), Revision: value("revision"), Actor: value("actor"), NewestFirst: true}
	// Ignore an invalid duration, because the user may still be typing it.
	if age, err := time.ParseDuration(value("since")); err == nil && age > 0 {
		filter.Since = d.clock().Add(-age)
	}
	if p.Status != nil {
		data := auditPage{Filter: filter, Since: value("since"), All: value("all") != ""}
		if err := d.loadAuditPage(r, &data); err != nil {
			d.renderError(w, r, p, err)
			return
		}
		p.Data = data
	}
	d.renderPage(w, r, "audit.html", p)
}

// loadAuditPage fills in a page's records and links. The query parameter "before" selects the page
// by entry number, so that new entries do not shift it.
func (d *Dashboard) loadAuditPage(r *http.Request, data *auditPage) error {
	query := r.URL.Query()
	before, err := strconv.ParseUint(query.Get("before"), 10, 64)
	query.Del("before")
	filter := data.Filter
	if filter.Deployment = d.names().Deployment(filter.Deployment); !data.All && filter.Type == "" {
		filter.Hide = cluster.RoutineTypes()
	}
	if err == nil { // a missing or invalid number selects the first page
		data.Newest, filter.Before = "/audit?"+query.Encode(), max(before, 1)
	}
	var more bool
	if data.Records, more, err = d.auditRecords(r, filter, maxAudit); more {
		query.Set("before", strconv.FormatUint(data.Records[maxAudit-1].Number, 10))
		data.Older = "/audit?" + query.Encode()
	}
	return err
}

// serveAuditEntry serves the page with the proof of one audit entry.
func (d *Dashboard) serveAuditEntry(w http.ResponseWriter, r *http.Request) {
	p := page{Title: "Audit entry " + r.PathValue("number"), Menu: "/audit", Status: d.statusFor(r)}
	if p.Status != nil {
		number, err := strconv.ParseUint(r.PathValue("number"), 10, 64)
		if err != nil {
			d.renderNotFound(w, r, p, "An audit entry is identified by its number.")
			return
		}
		proof, err := d.source.ProveEntry(r.Context(), number)
		var shown cluster.EntryProof
		var visible bool
		if err == nil {
			shown = *proof
			shown.Record, visible = d.readerFor(r).Record(proof.Record)
		}
		switch {
		case err == nil && !visible, errors.Is(err, cluster.ErrNotFound) && !errors.Is(err, cluster.ErrSegmentMissing):
			d.renderNotFound(w, r, p, "The audit log has no such entry.")
			return
		case err != nil:
			d.renderError(w, r, p, err)
			return
		}
		shown.Record = viewerOf(r).visibleRecord(shown.Record)
		p.Data = &shown
	}
	d.renderPage(w, r, "entry.html", p)
}

// auditRecords returns up to limit matching records as the viewer may see them, and whether there are more.
func (d *Dashboard) auditRecords(r *http.Request, filter cluster.AuditFilter, limit int) (out []cluster.AuditRecord, more bool, err error) {
	reader, names := d.readerFor(r), d.names()
	err = d.source.Audit(r.Context(), filter, func(record cluster.AuditRecord) error {
		switch record, visible := reader.Record(record); {
		case visible && len(out) == limit:
			return errLimitReached
		case visible:
			out = append(out, viewerOf(r).visibleRecord(names.DisplayRecord(record)))
		}
		return nil
	})
	if errors.Is(err, errLimitReached) {
		return out, true, nil
	}
	return out, false, err
}

var errLimitReached = errors.New("enough records")
