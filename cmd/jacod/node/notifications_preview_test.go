//go:build !race

// This test uses testNode.admit, which has this build constraint too.

package node

import (
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// TestPreviewsSendNothingFromAnyLeader moves the leadership away from the node that has the repository. The applications
// whose names start with "preview" use the environment staging for previews.
func TestPreviewsSendNothingFromAnyLeader(t *testing.T) {
	t.Parallel()
	const secret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
	const preview, permanent = "preview: {reach: []}\n", "routes: []\n"
	server := newHookServer(t, secret)
	f := newSignedFleet(t, twoEnvironments+"  - {paths: [cluster.yaml]}\nunsigned_commits: wait\n", "prod", "staging")
	commit := func(signer, folder, compose, overlay string) string {
		return f.commit(signer, files{
			"deployments/" + folder + "/env/staging/compose.yaml": compose,
			"deployments/" + folder + "/env/staging/jaco.yaml":    overlay,
		})
	}
	recipient := rig.Must[string](t)(f.node.client.Recipient(t.Context(), signing.ClusterUnit))
	encrypted := func(text string) string {
		return `"` + strings.ReplaceAll(encrypt(t, recipient, text), "\n", `\n`) + `"`
	}
	f.commit("root", files{"cluster.yaml": "notifications:\n" +
		"  statuses: {forge: forgejo, api: '" + server.URL + "/api/v1', repository: acme/fleet, token: " + encrypted("t0ken") + "}\n" +
		"  channels: {pager: {type: webhook, url: '" + server.URL + "/pager', secret: " + encrypted(secret) + "}}\n"})
	valid, invalid := webCompose("web:1"), webCompose("web:1", "ports: nonsense")
	commit("alice", "running", valid, permanent)
	commit("alice", "refused", invalid, permanent)
	commit("alice", "preview-refused", invalid, preview+"color: red\n")
	f.push()

	for _, name := range []string{"n2", "n3"} {
		defer f.node.admit(t, name).stop(t)
	}
	f.node.eventually(t, "another leader", func() bool {
		_ = f.member().consensus.LeadershipTransferTo(t.Context(), "n2") // fails until n2 is a voter
		leader, _ := f.member().consensus.Leader()
		return leader != "" && leader != "n1"
	})

	commit("hub", "preview-proposed", valid, preview)
	waiting := map[string]string{}
	waiting["running"] = commit("hub", "running", valid, preview)
	waiting["refused"] = commit("hub", "refused", valid, preview)
	commit("", "preview-unsigned", valid, preview)
	waiting["wiki"] = commit("", "wiki", valid, permanent) // sorts last, so it is sent last
	check(t, f.repo.Push(t.Context()))
	for folder, revision := range waiting {
		f.node.eventually(t, "a notification and a commit status for "+folder, func() bool {
			posts := slices.DeleteFunc(server.all(), func(post string) bool {
				return !strings.Contains(post, folder) || !strings.HasSuffix(post, revision)
			})
			return len(slices.Compact(posts)) >= 2
		})
	}
	for _, post := range server.all() {
		if strings.Contains(post, "preview") {
			t.Errorf("a preview sent %q", post)
		}
	}
}
