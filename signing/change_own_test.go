package signing

import "testing"

func TestSignerDoesNotWaitForOwnMove(t *testing.T) {
	const moved = "deployments/vault2/compose.yaml"
	for name, c := range map[string]struct {
		author, added string
		rules         Rules
		want          string
	}{
		"her own file":        {"alice", "abc", RulesRelease5, ""},
		"an unrelated file":   {"bob", "xyz", RulesRelease5, ""},
		"a colleague's file":  {"bob", "abc", RulesRelease5, "vault2?"},
		"one of his lines":    {"bob", "xbz", RulesRelease5, "vault2?"},
		"under earlier rules": {"alice", "abc", RulesChanges, "vault2?"},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBranch(t)
			b.rules = c.rules
			b.add(c.author, edits{blogFile: lines("abc")})
			b.add("alice", edits{blogEnv: "later"})
			b.add("alice", edits{blogFile: gone, moved: lines(c.added)})
			b.want(c.want)
		})
	}
}

func TestFirstClusterFileBesideRemoval(t *testing.T) {
	for text, want := range map[string]string{"nodes: {}\n": "", "sync: {}\n": "cluster?"} {
		b := newBranch(t, `  - {paths: ["cluster.yaml"], signers: [alice]}`)
		b.add("bob", edits{blogFile: "sync: {}\n"})
		b.add("alice", edits{blogFile: gone, clusterFile: text})
		b.want(want)
	}
}

func TestSignerDoesNotWaitForOwnSharedFiles(t *testing.T) {
	for author, want := range map[string]string{"alice": "", "bob": "news?"} {
		b := newBranch(t, "environments: [prod, staging]")
		b.at.Environments = []string{"prod", "staging"}
		b.add(author, edits{"deployments/news/compose.yaml": "shared", "deployments/news/env/staging/.env": "1"})
		b.add("alice", edits{"deployments/news/env/staging/.env": "2"})
		b.want("")
		b.add("alice", edits{"deployments/news/env/prod/.env": "1"})
		b.want(want)
	}
}

func TestSignerDoesNotWaitToRemoveOwnEnvironment(t *testing.T) {
	for author, want := range map[string]string{"alice": "", "bob": "news?"} {
		b := newBranch(t, "environments: [prod, staging]")
		b.at.Environments = []string{"prod"}
		b.add(author, edits{"deployments/news/compose.yaml": "shared", "deployments/news/env/prod/.env": "1", "deployments/news/env/staging/.env": "1"})
		b.want("")
		b.add("alice", edits{"deployments/news/env/prod/.env": gone})
		b.want(want)
	}
}
