package dashboard

import (
	"context"
	"errors"
	"html/template"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/history"
	"github.com/jaco-sh/jaco/cluster/proof"
	"github.com/jaco-sh/jaco/cluster/status"
)

// revisionPage is the data of revision.html.
type revisionPage struct {
	*proof.RevisionTrace
	Forge *forgeLink // nil if the repository is not on a forge
	// Revisions holds the commit's outcome and changes, by deployment.
	Revisions map[string]*history.Revision
	// Pending lists the waiting changes that end at this commit.
	Pending []pendingCard
}

// serveRevision serves the page that traces a commit from its approval to the nodes.
func (d *Dashboard) serveRevision(w http.ResponseWriter, r *http.Request) {
	id, st, reader := r.PathValue("id"), d.statusFor(r), d.readerFor(r)
	p := page{Title: "Revision " + short(id), Menu: "/", Status: st}
	if st != nil {
		trace, err := d.source.TraceRevision(r.Context(), id, st.Nodes)
		if err == nil && reader.Partial() {
			trace, err = restrictTrace(reader, *trace)
		}
		switch {
		case errors.Is(err, cluster.ErrNotFound) && !errors.Is(err, cluster.ErrSegmentMissing):
			d.renderNotFound(w, r, p, "Revision "+short(id)+" was not found in this cluster.")
			return
		case err != nil:
			d.renderError(w, r, p, err)
			return
		}
		data := revisionPage{trace, linkToCommit(st.Sync.Repo, trace.Revision), map[string]*history.Revision{}, nil}
		data.Pending = d.pendingCards(r.Context(), st, filterSlice(st.Sync.Pending, func(p *status.Pending) bool { return p.Revision == trace.Revision.String() }))
		ctx, cancel := context.WithTimeout(r.Context(), historyTimeout)
		defer cancel()
		for i := range trace.Deployments {
			name := trace.Deployments[i].Name
			if found := restrictHistory(reader, d.source.Revisions(ctx, history.Query{Deployment: name, Commit: trace.Revision})).Revisions; len(found) > 0 {
				data.Revisions[name] = &found[0]
			}
		}
		p.Data = data
	}
	d.renderPage(w, r, "revision.html", p)
}

// restrictTrace returns the part of a trace about the deployments that a reader may see. It returns
// cluster.ErrNotFound if the commit changes no such deployment.
func restrictTrace(reader status.Reader, trace proof.RevisionTrace) (*proof.RevisionTrace, error) {
	trace.Refusal, trace.Deployments, trace.Nodes = nil, slices.Clone(trace.Deployments), slices.Clone(trace.Nodes)
	for i := len(trace.Deployments) - 1; i >= 0; i-- {
		d := &trace.Deployments[i]
		if d.Reason = reader.Text(d.Reason); !reader.MayRead(d.Name) {
			trace.Deployments = slices.Delete(trace.Deployments, i, i+1)
		}
	}
	for i := range trace.Nodes {
		trace.Nodes[i].Reason = ""
	}
	if len(trace.Deployments) == 0 {
		return nil, cluster.ErrNotFound
	}
	return &trace, nil
}

// revisionFunctions returns the template functions that format revisions, images and requests.
func revisionFunctions() template.FuncMap {
	return template.FuncMap{
		"outcomeTone": outcomeTone, "requestTone": requestTone, "forge": linkToCommit,
		"image": shortImage, "digest": shortDigest, "imageChange": newImageChange, "otherFields": otherFields,
		"minute": func(t time.Time) string { return t.UTC().Format("15:04") },
	}
}

// outcomeTone returns the CSS class for the outcome of a revision; see tone.
func outcomeTone(o history.Outcome) string {
	switch {
	case o.Failure():
		return "bad"
	case o == history.Deployed:
		return "good"
	}
	return "busy"
}

// requestTone returns the CSS class for the state of a request; see tone.
func requestTone(state status.TagState) string {
	switch state {
	case status.TagDone:
		return "good"
	case status.TagPending:
		return "busy"
	default:
		return "bad"
	}
}

// shortDigest abbreviates a digest, which may be part of an image reference.
func shortDigest(reference string) string {
	digest := reference[strings.LastIndex(reference, "@")+1:]
	if algorithm, hash, _ := strings.Cut(digest, ":"); short(hash) != hash {
		return algorithm + ":" + short(hash) + "…"
	}
	return digest
}

// imageParts is a parsed image reference. The tag and the digest may be empty.
type imageParts struct{ repository, tag, digest string }

func splitImage(reference string) (p imageParts) {
	p.repository, p.digest, _ = strings.Cut(reference, "@")
	if i := strings.LastIndex(p.repository, ":"); i > strings.LastIndex(p.repository, "/") {
		p.repository, p.tag = p.repository[:i], p.repository[i+1:]
	}
	return p
}

// version returns the tag. It includes the digest if there is no tag, or if withDigest is true.
func (p imageParts) version(withDigest bool) string {
	switch {
	case p.digest != "" && (p.tag == "" || withDigest):
		return p.tag + "@" + shortDigest(p.digest)
	case p.tag == "":
		return "latest"
	}
	return p.tag
}

// shortImage returns an image reference without its digest. If the reference has no tag, the digest
// is abbreviated instead.
func shortImage(reference string) string {
	name, digest, pinned := strings.Cut(reference, "@")
	if pinned && splitImage(reference).tag == "" {
		return name + "@" + shortDigest(digest)
	}
	return name
}

// imageChange is a change of a service's image. If the repository is unchanged, Old and New are
// tags. Otherwise they are references, and Repository is empty.
type imageChange struct{ Repository, Old, New string }

// newImageChange describes the change between two image references, or returns nil if they are equal.
func newImageChange(before, after string) *imageChange {
	from, to := splitImage(before), splitImage(after)
	switch {
	case before == after:
		return nil
	case from.repository != to.repository:
		return &imageChange{Old: shortImage(before), New: shortImage(after)}
	}
	sameTag := from.tag == to.tag
	return &imageChange{from.repository, from.version(sameTag), to.version(sameTag)}
}

// otherFields returns the changed fields, without the image if the change shows its values.
func otherFields(c history.ServiceChange) []string {
	return slices.DeleteFunc(slices.Clone(c.Fields), func(field string) bool { return field == "image" && c.OldImage != c.NewImage })
}
