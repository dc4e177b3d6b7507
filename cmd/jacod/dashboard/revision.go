package dashboard

import (
	"context"
	"errors"
	"net/http"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/history"
	"github.com/jaco-sh/jaco/cluster/proof"
)

// revisionPage is the data of revision.html.
type revisionPage struct {
	*proof.RevisionTrace
	Forge *forgeLink // nil if the repository is not on a forge
	// Revisions holds the commit's outcome and changes, by deployment.
	Revisions map[string]*history.Revision
}

// serveRevision serves the page that traces a commit from its approval to the nodes.
func (d *Dashboard) serveRevision(w http.ResponseWriter, r *http.Request) {
	id, status := r.PathValue("id"), d.cachedStatus()
	p := page{Title: "Revision " + short(id), Menu: "/", Status: status}
	if status != nil {
		trace, err := d.source.TraceRevision(r.Context(), id, status.Nodes)
		switch {
		case errors.Is(err, cluster.ErrNotFound) && !errors.Is(err, cluster.ErrSegmentMissing):
			d.renderNotFound(w, r, p, "Revision "+short(id)+" was not found in this cluster.")
			return
		case err != nil:
			d.renderError(w, r, p, err)
			return
		}
		data := revisionPage{trace, linkToCommit(status.Sync.Repo, trace.Revision), map[string]*history.Revision{}}
		ctx, cancel := context.WithTimeout(r.Context(), historyTimeout)
		defer cancel()
		for i := range trace.Deployments {
			name := trace.Deployments[i].Name
			if found := d.source.Revisions(ctx, history.Query{Deployment: name, Commit: trace.Revision}).Revisions; len(found) > 0 {
				data.Revisions[name] = &found[0]
			}
		}
		p.Data = data
	}
	d.renderPage(w, r, "revision.html", p)
}
