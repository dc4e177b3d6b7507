package node

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cmd/jacod/node/reposync"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// byteCounter counts the bytes that are read from a source.
type byteCounter struct {
	signing.Source
	bytes int
}

func (c *byteCounter) Object(id signing.Hash) (signing.Object, error) {
	object, err := c.Source.Object(id)
	c.bytes += len(object.Data)
	return object, err
}

// promotedShop returns a fleet whose production needs receipts, and the commit that runs there.
func promotedShop(t *testing.T, environments ...string) (*signedFleet, string) {
	t.Helper()
	f, image := newSignedFleet(t, verifiedIn, environments...), "web:1@"+testDigest("1")
	first := f.commit("alice", files{shopFile: webCompose(image), shopProd + ".env": "A=1\n", shopStaging + ".env": "A=2\n"})
	f.tag("alice", "approve/shop@prod/1", first, "Promote\n\n"+f.receipt(testDigest("1")))
	f.push()
	f.wantImage("shop", image)
	return f, first
}

func TestReadingUnapprovedImagesIsBounded(t *testing.T) {
	large := files{shopFile: "include:\n  - path: [a, b, c, d, missing]\n"}
	for _, name := range []string{"a", "b", "c", "d"} {
		large["deployments/shop/"+name] = strings.Repeat(name, 8<<20)
	}
	repeated := files{"deployments/shop/a": strings.Repeat("#", 1<<20), shopFile: "include:\n  - path: [" + strings.Repeat("a,", 150) + "missing]\n"}
	f, first := promotedShop(t, "prod")
	for _, by := range []string{"hub", "alice"} {
		for _, change := range []files{repeated, large} {
			f.git("reset", "-q", "--hard", first)
			f.commit(by, change)
			f.git("rm", "-q", "-r", "deployments")
			f.git("checkout", "-q", first, "--", "deployments")
			tip := rig.Must[signing.Hash](t)(signing.ParseHash(f.commit("alice", nil, "Revert")))
			all := &attackFixture{t: t, bare: f.repo.Dir + "/.git"}
			src := &byteCounter{Source: all.source(all.allObjects())}
			e, err := reposync.Evaluator{Verifier: f.member().verifier}.Evaluate(t.Context(), src, tip, nil)
			check(t, err)
			read, evidence := src.bytes, 0
			for _, id := range e.Evidence {
				evidence += len(rig.Must[signing.Object](t)(e.Source.Object(id)).Data)
			}
			if e.To != tip || read > 2*desired.MaxTotalBytes || evidence > desired.MaxTotalBytes {
				t.Errorf("%d files by %s: accepted %s, read %d MiB, and logged %d MiB", len(change), by, e.To, read>>20, evidence>>20)
			}
		}
	}
}

func TestExpensiveStagingRevisionDoesNotDelayProduction(t *testing.T) {
	t.Parallel()
	f := newSignedFleet(t, twoEnvironments, "prod", "staging")
	f.commit("alice", files{shopFile: webCompose("web:1"), shopProd + ".env": "A=1\n", shopStaging + ".env": "A=2\n"})
	f.push()
	list := "  - path: [" + strings.Repeat("a,", 4000) + "missing]\n"
	f.commit("erin", files{shopStaging + "a": strings.Repeat("#", 1<<20), shopStaging + "compose.yaml": "include:\n" + strings.Repeat(list, 24)})
	f.commit("alice", files{shopProd + "compose.yaml": webCompose("web:hotfix")})
	f.push()
	f.wantImage("shop", "web:hotfix")
	f.wantImage("shop--staging", "web:1")
	if invalid := f.member().verifier.View().Deployments["shop--staging"].Invalid; invalid == nil || !strings.Contains(invalid.Reason, "more than its budget") {
		t.Errorf("the problem of staging is %+v", invalid)
	}
	if _, err := f.verifyAudit(); err != nil {
		t.Error(err)
	}
}

func TestOversizedFileStopsOnlyItsDeployment(t *testing.T) {
	f, first := promotedShop(t, "prod", "staging")
	for _, name := range []string{"compose.yaml", ".env", "images.env"} {
		f.git("checkout", "-q", first, "--", "deployments")
		head := f.commit("erin", files{"deployments/shop/" + name: strings.Repeat("#", 17<<20)})
		if st := f.push(); st.Sync.Accepted != head {
			t.Errorf("%s: %s: %s", name, st.Sync.State, st.Sync.Reason)
		}
	}
	if _, err := f.verifyAudit(); err != nil {
		t.Error(err)
	}
}
