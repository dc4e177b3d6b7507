package gitsync

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// linearHistory returns a fast-import stream of commits on main. Each commit changes one of 50
// deployments, and adds five objects.
func linearHistory(commits int) *bytes.Buffer {
	var stream bytes.Buffer
	for i := range commits {
		text := fmt.Sprintf("services: {web: {image: web:%d}}\n", i)
		fmt.Fprintf(&stream, "commit refs/heads/main\ncommitter a <a@example.com> %d +0000\ndata 2\nm\nM 100644 inline deployments/d%d/compose.yaml\ndata %d\n%s\n",
			1_700_000_000+i, i%50, len(text), text)
	}
	return &stream
}

// snapshotObjects is the number of objects of one commit in linearHistory.
const snapshotObjects = 3 + 2*50

// newOldPeer returns a peer whose history of 2,000 commits has 10,000 objects. Like most git hosts,
// it has a bitmap index, and therefore omits every object that a "have" line implies.
func newOldPeer(t *testing.T) *peer {
	t.Helper()
	p := newPeer(t)
	p.fastImport(linearHistory(2000))
	p.run("repack", "-q", "-a", "-d", "-b")
	return p
}

func (p *peer) fastImport(stream io.Reader) {
	p.t.Helper()
	cmd := rig.NetNS("").Command(p.t.Context(), "git", "-C", p.bare, "fast-import", "--quiet")
	cmd.Env, cmd.Stdin = p.git.Env(), stream
	if out, err := cmd.CombinedOutput(); err != nil {
		p.t.Fatalf("git fast-import: %v\n%s", err, out)
	}
}

// tagInPlace makes an annotated tag in the bare repository.
func (p *peer) tagInPlace(name, revision string) {
	p.t.Helper()
	p.run("tag", "-a", "-m", "tag", name, revision)
}

func (p *peer) resolve(revision string) signing.Hash {
	p.t.Helper()
	return p.hash(p.run("rev-parse", revision), nil)
}

// partial makes a configuration partial, with a limit that the whole history exceeds. Only the
// accepted commit object is stored.
func (p *peer) partial(c Config, accepted signing.Hash) Config {
	c.Partial, c.Limits.Objects = true, 5000
	c.Accepted = func() signing.Hash { return accepted }
	if !accepted.IsZero() {
		bare := newStore(p.bare, mebibyte)
		defer bare.release()
		c.Stored = signing.Objects{accepted: rig.Must[signing.Object](p.t)(bare.Object(accepted))}.Over(newStore(p.t.TempDir(), mebibyte))
	}
	return c
}

// packedObjects returns the number of objects in a mirror's packs, with duplicates.
func packedObjects(m *Mirror) int {
	const header, entry = 1072, 28 // sizes in a pack index
	count, size := measureIndexes(m.config.Directory)
	return (int(size) - count*header) / entry
}

// fetchPartial fetches, and fails if the mirror then has more than maxObjects.
func fetchPartial(t *testing.T, m *Mirror, maxObjects int) {
	t.Helper()
	rig.Must[signing.Hash](t)(m.Fetch(t.Context()))
	wantAtMost(t, m, maxObjects)
}

func wantAtMost(t *testing.T, m *Mirror, maxObjects int) {
	t.Helper()
	if n := packedObjects(m); n > maxObjects {
		t.Fatalf("the mirror has %d objects, want at most %d", n, maxObjects)
	}
}

func TestPartialMirror(t *testing.T) {
	p := newOldPeer(t)
	for i := range 3 {
		p.tagInPlace(fmt.Sprint("approve/d1/", i), fmt.Sprint("main~", 1900-50*i))
	}
	p.tagInPlace("run/d1/job/1", "main~1950")
	const tags = 4
	for name, config := range map[string]func(*testing.T) Config{
		"http": func(t *testing.T) Config { return httpConfig(t, p.serve()) },
		"ssh": func(t *testing.T) Config {
			server := *p
			server.t = t
			return sshConfig(t, serveSSH(t, &server))
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := config(t)
			open := func(accepted signing.Hash) *Mirror {
				c.Directory = filepath.Join(t.TempDir(), "mirror")
				return openTestMirror(t, p.partial(c, accepted))
			}
			fetchPartial(t, open(p.resolve("main")), tags)
			fetchPartial(t, open(signing.Hash{}), snapshotObjects+tags)

			m := open(p.resolve("main~3"))
			fetchPartial(t, m, 3*5+tags)
			if len(m.Tags()) != 3 || len(m.fetchedTags()) != 4 {
				t.Errorf("tags %v and %v", m.Tags(), m.fetchedTags())
			}
			history := m.History(t.Context())
			read := func(revision string, maxNew int) {
				t.Helper()
				before := packedObjects(m)
				rig.Must[signing.Object](t)(history.Object(p.resolve(revision)))
				wantAtMost(t, m, before+maxNew)
			}
			read("main~2", 0)
			read("main:deployments/d7/compose.yaml", snapshotObjects+5)
			read("main~1900", 3*(snapshotObjects+1))
			read("main~1850:deployments", 0)
			read("main~20:deployments", snapshotObjects+32*5)
			if found, err := history.Contains(p.resolve("main"), p.resolve("main~400").Short()); err != nil || !found {
				t.Errorf("Contains = %v, %v", found, err)
			}
			if _, err := history.Object(p.resolve("main~1000")); !errors.Is(err, ErrTooLarge) || !strings.Contains(err.Error(), "not among the newest 512 commits") {
				t.Errorf("reading beyond the limit: %v", err)
			}
		})
	}
}

func TestPartialMirrorFollowsBranch(t *testing.T) {
	p := newOldPeer(t)
	accepted := p.resolve("main")
	c := httpConfig(t, p.serve())
	commit := func(args ...string) string {
		return p.run(append([]string{"commit-tree", "-m", "new"}, args...)...)
	}
	for name, test := range map[string]struct {
		head       string
		maxObjects int
		needs      string // a revision that verification would read
	}{
		"merge of an old branch": {commit("-p", "main", "-p", commit("-p", "main~300", "main~300^{tree}"), "main^{tree}"), 2, "main^2^:deployments"},
		"revert":                 {commit("-p", "main", "main~1500^{tree}"), snapshotObjects, "main:deployments/d7/compose.yaml"},
		"force push":             {commit("-p", "main~10", "main~10^{tree}"), 1, "main~1:deployments"},
		"rewind":                 {p.run("rev-parse", "main~10"), 0, "main"},
	} {
		t.Run(name, func(t *testing.T) {
			p.run("update-ref", "refs/heads/main", test.head)
			p.run("repack", "-q", "-a", "-d", "-b", "--keep-unreachable")
			c.Directory = filepath.Join(t.TempDir(), "mirror")
			m := openTestMirror(t, p.partial(c, accepted))
			fetchPartial(t, m, test.maxObjects)
			rig.Must[signing.Object](t)(m.History(t.Context()).Object(p.resolve(test.needs)))
		})
	}
}

// A mirror that was last used long ago does not fetch the commits that were accepted since. A
// mirror with much history drops it.
func TestPartialMirrorStaysSmall(t *testing.T) {
	p := newPeer(t)
	p.fastImport(linearHistory(5000))
	newest := p.resolve("main")
	c := httpConfig(t, p.serve())
	p.run("update-ref", "refs/heads/main", "main~4500")
	fetchPartial(t, openTestMirror(t, p.partial(c, signing.Hash{})), snapshotObjects)
	p.run("update-ref", "refs/heads/main", newest.String())
	fetchPartial(t, openTestMirror(t, p.partial(c, p.resolve("main~1"))), snapshotObjects+5)

	c.Directory = filepath.Join(t.TempDir(), "mirror")
	fetchPartial(t, openTestMirror(t, c), 25_000) // the whole history, as older versions fetched it
	c = p.partial(c, newest)
	c.Accepted = func() signing.Hash { return newest }
	m := openTestMirror(t, c)
	m.packs = 4
	for i := range 10 {
		head := p.plant(fmt.Sprint("n", i))
		fetchPartial(t, m, m.packs)
		rig.Must[signing.Object](t)(m.Object(head))
		newest = head
	}
	wantNoLeftovers(t, c)
}

// flakyProxy is a proxy for a real git server that can hide shallow support or fail fetches.
type flakyProxy struct {
	hideShallow atomic.Bool
	fetchesLeft atomic.Int32
}

func newFlakyProxy(t *testing.T, h *rig.GitHTTP) (*flakyProxy, Config) {
	t.Helper()
	target, f := rig.Must[*url.URL](t)(url.Parse(h.URL(""))), &flakyProxy{}
	f.fetchesLeft.Store(1000)
	proxy := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(target) },
		ModifyResponse: func(r *http.Response) error {
			body, err := io.ReadAll(r.Body)
			if f.hideShallow.Load() && r.Request.Method == http.MethodGet { // keep the length, so that the pkt-lines stay valid
				body = bytes.ReplaceAll(body, []byte(" shallow "), []byte(" unknown "))
			}
			r.Body = io.NopCloser(bytes.NewReader(body))
			return err
		},
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost && f.fetchesLeft.Add(-1) < 0 {
			http.Error(w, "busy", http.StatusServiceUnavailable)
			return
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	c := httpConfig(t, h)
	c.Repository.URL = server.URL + "/fleet.git"
	return f, c
}

func TestServerWithoutShallow(t *testing.T) {
	p := newOldPeer(t)
	proxy, c := newFlakyProxy(t, p.serve())
	proxy.hideShallow.Store(true)
	c = p.partial(c, p.resolve("main~3"))
	m := openTestMirror(t, c)
	fetchPartial(t, m, 3*5)
	old := p.resolve("main~10")
	if _, err := m.History(t.Context()).Object(old); !errors.Is(err, ErrTooLarge) || !strings.Contains(err.Error(), "supports shallow clones") {
		t.Errorf("with a history over the limit: %v", err)
	}
	c.Limits.Objects = 10_000
	history := openTestMirror(t, c).History(t.Context())
	rig.Must[signing.Object](t)(history.Object(old))
	proxy.fetchesLeft.Store(0)
	if _, err := history.Object(signing.Hash{1}); !errors.Is(err, signing.ErrNotFound) {
		t.Errorf("with the whole history: %v", err)
	}
}

// skippingJudge reads one object before it evaluates, and ignores errors, as the real Judge does
// with the commits of tags.
type skippingJudge struct {
	*fakeJudge
	reads signing.Hash
}

func (j skippingJudge) Evaluate(ctx context.Context, src signing.Source, tip signing.Hash, tags []signing.Hash) (*Evaluation, error) {
	_, _ = src.Object(j.reads)
	return j.fakeJudge.Evaluate(ctx, src, tip, tags)
}

func TestSyncerRetriesFailedBackfill(t *testing.T) {
	p := newOldPeer(t)
	proxy, c := newFlakyProxy(t, p.serve())
	proxy.fetchesLeft.Store(0)
	judge, log := newFakes()
	judge.accepted = p.resolve("main")
	s := start(t, p.partial(c, judge.accepted), skippingJudge{judge, p.resolve("main~10")}, log)
	if _, err := s.Refresh(t.Context()); !errors.Is(err, ErrUnreachable) {
		t.Fatalf("got %v, want ErrUnreachable", err)
	}
	proxy.fetchesLeft.Store(1000)
	wantRefresh(t, s, judge.accepted)
}

func TestSyncerStallsOnHistoryBeyondLimit(t *testing.T) {
	p := newOldPeer(t)
	judge, log := newFakes()
	judge.accepted = p.resolve("main")
	c := p.partial(httpConfig(t, p.serve()), judge.accepted)
	p.run("update-ref", "refs/heads/main", "main~1")    // fakeJudge then walks back to the first commit
	_, _ = start(t, c, judge, log).Refresh(t.Context()) // only the first round returns the error
	if got := log.take(); !strings.HasPrefix(got, "Stalled") || !strings.Contains(got, "not among the newest 512 commits") {
		t.Errorf("recorded %q", got)
	}
}

// A client may wait for a commit that the server does not have yet.
func TestSyncerContainsUnknownCommit(t *testing.T) {
	p := newOldPeer(t)
	judge, log := newFakes()
	judge.accepted = p.resolve("main")
	s := start(t, p.partial(httpConfig(t, p.serve()), judge.accepted), judge, log)
	wantRefresh(t, s, judge.accepted)
	for revision, want := range map[string]bool{p.resolve("main~100").Short(): true, signing.Hash{1}.String(): false} {
		if found, err := s.Contains(t.Context(), judge.accepted, revision); err != nil || found != want {
			t.Errorf("Contains(%s) = %v, %v, want %v", revision, found, err, want)
		}
	}
}

// BenchmarkEmptyMirror counts the objects that an empty mirror fetches in order to read the three
// commits after the accepted commit and the files of the newest commit.
func BenchmarkEmptyMirror(b *testing.B) {
	for unit, commits := range map[string]int{"objects": 200_000, "objects-young": 200} {
		c, run := benchRepo(b, commits)
		resolve := func(revision string) signing.Hash {
			return rig.Must[signing.Hash](b)(signing.ParseHash(run("rev-parse", revision)))
		}
		accepted := resolve("main~3")
		c.Partial, c.Accepted = true, func() signing.Hash { return accepted }
		m, _ := openBench(b, c)
		for _, revision := range []string{"main", "main~1", "main~2", "main:deployments/d7/compose.yaml"} {
			rig.Must[signing.Object](b)(m.History(b.Context()).Object(resolve(revision)))
		}
		b.ReportMetric(float64(packedObjects(m)), unit)
	}
}
