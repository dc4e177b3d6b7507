package node

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jacod/node/reposync"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

const manualJob = "jobs:\n  bill: {image: 'bill:1', triggers: {manual: true}}\n"

// requestNames has one tag of each kind, without the last part of the name.
var requestNames = []string{"run/shop/bill/", "backup/shop/", "exec/shop/web/", "restart/shop/web/", "retry/shop/"}

func (f *signedFleet) tagAt(by, name, commit string, date time.Time) {
	f.t.Helper()
	rig.Must[string](f.t)(f.repo.Tag(f.t.Context(), name, commit, rig.CommitOptions{Message: "true", Key: f.keys[by], Date: date}))
}

// restartAt restarts the daemon with a clock that is ahead.
func (f *signedFleet) restartAt(ahead time.Duration) {
	f.t.Helper()
	f.node.stop(f.t)
	f.node.clock = func() time.Time { return time.Now().Add(ahead) }
	f.node.start(f.t)
	f.node.waitLeader(f.t)
	f.sync()
}

func (f *signedFleet) requests() []cluster.TagRequest { return f.member().state.Read().TagRequests() }

// shopFleet returns a fleet in which only alice may approve shop, and shop's commit.
func shopFleet(t *testing.T) (*signedFleet, string) {
	t.Helper()
	f := newSignedFleet(t, onlyAlice)
	head := f.commit("alice", files{shopFile: webCompose("web:1", "scale: 0") + manualJob})
	f.push()
	return f, head
}

func warningsWith(st *status.Status, text string) []string {
	return slices.DeleteFunc(slices.Clone(st.Cluster.Warnings), func(w string) bool { return !strings.Contains(w, text) })
}

func TestUnsignedTagsOnlyWarn(t *testing.T) {
	f, head := shopFleet(t)
	f.keys["stranger"] = rig.Must[*rig.Key](t)(rig.StartGit(t).NewSSHKey(t.Context(), "stranger", "ed25519"))
	for _, name := range append([]string{"approve/shop/"}, requestNames...) {
		f.git("tag", name+"light")
		f.tagAt("", name+"unsigned", head, time.Now())
		f.tagAt("", name+"future", head, time.Now().AddDate(50, 0, 0))
		f.tagAt("stranger", name+"stranger", head, time.Now())
	}
	f.push()
	st := f.sync()
	if got := warningsWith(st, "tag"); len(got) != 1 || !strings.HasPrefix(got[0], "20 tags are ignored") || len(st.Sync.IgnoredTags) != 24 || len(st.Sync.Tags) > 0 {
		t.Errorf("warnings %q, tags %+v", got, st.Sync.Tags)
	}
	for e, err := range f.member().state.Read().SearchAudit(cluster.AuditSearch{}) {
		check(t, err)
		if events, is := e.Applied().(*cluster.RecordEvents); is && strings.Contains(events.Events[0].Message, "tag") {
			t.Errorf("the log has the event %+v", events.Events[0])
		}
	}
	if all := f.requests(); len(all) > 0 {
		t.Errorf("the log has the requests %+v", all)
	}
	for name := range strings.FieldsSeq(f.git("tag")) { // the remedy in the warning
		f.git("push", "--delete", "origin", name)
	}
	if got := warningsWith(f.sync(), "tag"); len(got) > 0 {
		t.Errorf("after deleting the tags: %q", got)
	}
}

func TestManyUnsignedTagsDoNotStopSignedTags(t *testing.T) {
	t.Parallel()
	f := newSignedFleet(t, onlyAlice)
	first := f.commit("alice", files{shopFile: webCompose("web:1") + manualJob})
	f.tag("", "junk", first, "junk")
	f.push()
	var refs strings.Builder
	for _, prefix := range []string{"approve", "run"} {
		for i, id := 0, f.git("rev-parse", "refs/tags/junk"); i <= 10_000; i++ {
			fmt.Fprintf(&refs, "%s refs/tags/%s/x/%d\n", id, prefix, i)
		}
	}
	check(t, os.WriteFile(filepath.Join(f.bare, "packed-refs"), []byte(refs.String()), 0o600))
	head := f.commit("bob", files{shopFile: webCompose("web:hotfix") + manualJob})
	f.tag("alice", "approve/shop/1", head, "Approve")
	f.tag("alice", "run/shop/bill/1", head, "Run")
	st := f.push()
	if all := f.requests(); f.web("shop").Image != "web:hotfix" || len(all) != 1 || all[0].Refused != "" || len(warningsWith(st, "at least 100 tags are ignored")) != 1 || st.Sync.OmittedIgnoredTags != 19902 {
		t.Errorf("sync %+v, requests %+v, warnings %q", st.Sync, all, st.Cluster.Warnings)
	}
}

func TestApprovalTagOfNewKeyCounts(t *testing.T) {
	t.Parallel()
	const byCarol = "rules:\n  - {paths: [\"deployments/**\"], signers: [carol]}\n"
	prepare := func(t *testing.T) (f *signedFleet, withCarol string) {
		f = newSignedFleet(t, onlyAlice)
		f.keys["carol"] = rig.Must[*rig.Key](t)(rig.StartGit(t).NewSSHKey(t.Context(), "carol", "ed25519"))
		return f, f.header + fmt.Sprintf("  carol: {keys: [%q]}\n", strings.TrimSpace(f.keys["carol"].Public))
	}
	t.Run("added by the same push", func(t *testing.T) {
		f, withCarol := prepare(t)
		f.commit("root", files{"trust.yaml": "version: 2\n" + withCarol + byCarol})
		f.tag("carol", "approve/shop/1", f.commit("bob", files{shopFile: webCompose("web:1")}), "Approve")
		if st := f.push(); f.accepted("shop") == nil || len(warningsWith(st, "ignored")) > 0 {
			t.Errorf("sync %+v, warnings %q", st.Sync, st.Cluster.Warnings)
		}
	})
	t.Run("root of a waiting change that the head lacks", func(t *testing.T) {
		f, withCarol := prepare(t)
		change := f.commit("root", files{"trust.yaml": "version: 2\n" + strings.Replace(withCarol, "[root]", "[carol]", 1) + byCarol})
		f.commit("", files{"trust.yaml": "version: 3\n" + f.header + onlyAlice})
		if f.push(); f.member().verifier.Record().TrustVersion != 1 {
			t.Fatal("the change does not wait for the new root signer")
		}
		f.tag("carol", "approve/trust/1", change, "Approve")
		if st := f.push(); f.member().verifier.Record().TrustVersion != 2 {
			t.Errorf("sync %+v, warnings %q", st.Sync, st.Cluster.Warnings)
		}
	})
}

// TestTagOfSuspendedKeyIsRefused covers a key that a waiting trust change removes.
func TestTagOfSuspendedKeyIsRefused(t *testing.T) {
	f, head := shopFleet(t)
	f.commit("root", files{"trust.yaml": "version: 1\n" + strings.Replace(f.header, "  alice:", "  # alice:", 1) + strings.Replace(onlyAlice, "alice", "bob", 1)})
	f.push()
	f.tag("alice", "run/shop/bill/1", head, "Run")
	f.push()
	if all := f.requests(); len(all) != 1 || all[0].Refused == "" {
		t.Errorf("requests %+v", all)
	}
}

// TestRefusedTagStaysRefused pushes signed tags for a commit that is accepted only later.
func TestRefusedTagStaysRefused(t *testing.T) {
	f, head := shopFleet(t)
	const ahead = 6 * time.Minute // after the first five minutes, in which a restart refuses all tags
	f.restartAt(ahead)
	for i := range 25 {
		f.git("tag", fmt.Sprint("run/x/y/", i))
		f.tagAt("alice", fmt.Sprint("run/shop/missing/", i), head, time.Now().Add(ahead))
	}
	f.push()
	next := f.commit("alice", files{"README": "not pushed yet"})
	for _, name := range requestNames {
		f.tagAt("alice", name+"1", next, time.Now().Add(ahead))
	}
	f.tagAt("alice", "run/shop/bill/future", head, time.Now().Add(time.Hour))
	f.git("push", "-q", "--tags", "origin")
	if st := f.sync(); !slices.ContainsFunc(st.Sync.Tags, func(tag status.Tag) bool { return tag.Tag == "exec/shop/web/1" && tag.State == status.TagFailed }) {
		t.Errorf("status lacks the refused command: %+v", st.Sync.Tags)
	}
	f.push()
	f.restartAt(time.Hour)
	if all := f.requests(); len(all) != 25+len(requestNames)+1 || slices.ContainsFunc(all, func(q cluster.TagRequest) bool { return q.Refused == "" }) {
		t.Errorf("requests after a restart: %+v", all)
	}
}

func TestSignerWithoutRightsDisturbsNoOtherTag(t *testing.T) {
	f, head := shopFleet(t)
	date := time.Now()
	f.tagAt("bob", "restart/shop/web/1", head, date)
	f.git("push", "-q", "--tags", "origin")
	f.sync()
	for _, name := range requestNames {
		for i := range reposync.RefusalBurst/len(requestNames) + 2 {
			f.tagAt("bob", fmt.Sprint(name, "bob", i), head, date)
		}
	}
	f.tag("bob", "exec/shop/web/malformed", head, "a | b")
	st := f.push()
	if len(st.Sync.Tags) > 0 || len(warningsWith(st, "bob may not sign")) == 0 {
		t.Errorf("bob's tags fail a wait, or are not reported: %+v, %q", st.Sync.Tags, st.Cluster.Warnings)
	}

	// Alice signs the same text as bob did.
	payload, _, _ := strings.Cut(f.git("cat-file", "tag", "restart/shop/web/1"), "-----BEGIN")
	f.git("tag", "-d", "restart/shop/web/1")
	f.tagAt("alice", "restart/shop/web/1", head, date)
	if !strings.HasPrefix(f.git("cat-file", "tag", "restart/shop/web/1"), payload) {
		t.Fatal("the two tags have different texts")
	}
	f.git("push", "-q", "-f", "origin", "refs/tags/restart/shop/web/1")
	f.sync()
	if !slices.ContainsFunc(f.requests(), func(q cluster.TagRequest) bool { return q.Signer == "alice" && q.Refused == "" }) {
		t.Error("alice's tag is not accepted")
	}
}

func TestAllTagsNeedRightsForEnvironmentFile(t *testing.T) {
	t.Parallel()
	f := newSignedFleet(t, "rules:\n  - {paths: [\"deployments/**\"]}\n  - {paths: [\"deployments/*/env/prod/**\"], environments: [prod], signers: [alice]}\n", "prod")
	head := f.commit("alice", files{shopProd + "jaco.yaml": "files: [compose.yaml]\n", shopProd + "compose.yaml": webCompose("web:1") + manualJob})
	f.push()
	for _, name := range requestNames {
		f.tag("erin", strings.Replace(name, "shop", "shop@prod", 1)+"1", head, "true")
	}
	f.push()
	all := f.requests()
	if len(all) != len(requestNames) || slices.ContainsFunc(all, func(q cluster.TagRequest) bool { return !strings.Contains(q.Refused, "erin may not sign") }) {
		t.Errorf("requests %+v", all)
	}
}

func TestTagsFromBeforeTheClusterHaveNoEffect(t *testing.T) {
	t.Parallel()
	f := prepareSignedFleet(t, onlyAlice)
	head := f.commit("alice", files{shopFile: webCompose("web:1") + manualJob})
	for _, name := range requestNames {
		f.tagAt("alice", name+"1", head, time.Now().Add(-3*time.Hour))
	}
	f.git("push", "-q", "--tags", "origin", "HEAD:refs/heads/main")
	if f.start().sync(); len(f.requests()) > 0 {
		t.Errorf("requests %+v", f.requests())
	}
}

// TestTagsFromBeforeARecoveryHaveNoEffect covers a tag that the recovered state lists as waiting, and
// a tag that it does not list.
func TestTagsFromBeforeARecoveryHaveNoEffect(t *testing.T) {
	f, head := shopFleet(t)
	f.tag("alice", "run/shop/bill/recorded", head, "Run")
	f.push()
	f.tagAt("alice", "run/shop/bill/lost", head, time.Now())
	f.restartAt(time.Hour)
	recovered := &cluster.RecordEvents{Events: []cluster.Event{{Type: cluster.EventRecovered, Node: "n1", Epoch: 1}}}
	check(t, f.member().raftLog.ProposeAsLeader(t.Context(), recovered))
	f.push()
	if all := f.requests(); len(all) != 2 || slices.ContainsFunc(all, func(q cluster.TagRequest) bool { return !strings.Contains(q.Refused, "recover") }) {
		t.Errorf("requests %+v", all)
	}
}

func TestRemovedKeyDoesNotCount(t *testing.T) {
	t.Parallel()
	const rules = "rules:\n  - {paths: [\"deployments/**\"], approvals: 2}\n"
	for name, edit := range map[string]func(f *signedFleet) string{
		"removed": func(f *signedFleet) string { return strings.Replace(f.header, "  bob:", "  # bob:", 1) },
		"expired": func(f *signedFleet) string {
			return strings.Replace(f.header, "  bob: {", "  bob: {valid_until: 2020-01-01, ", 1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newSignedFleet(t, rules)
			head := f.commit("alice", files{shopFile: webCompose("web:1", "scale: 0")})
			f.tag("bob", "approve/shop/1", head, "Approve")
			f.push()
			f.tag("alice", "exec/shop/web/1", head, "true")
			f.tag("bob", "exec/shop/web/1+2", head, "true")
			f.push()
			all := f.member().state.Read().TagRequests()
			verify := func() error {
				_, _, err := f.member().verifier.VerifyCommand(&all[0], all[0].Approvals(all))
				return err
			}
			check(t, verify())
			f.commit("root", files{"trust.yaml": "version: 2\n" + edit(f) + rules})
			next := f.commit("alice", files{shopFile: webCompose("web:2", "scale: 0")})
			f.tag("bob", "approve/shop/2", next, "Approve")
			if st := f.push(); st.Sync.Accepted != next {
				t.Fatalf("setup: %+v", st.Sync)
			}
			if verify() == nil || f.web("shop").Image != "web:1" {
				t.Error("bob's key still counts")
			}
		})
	}
}
