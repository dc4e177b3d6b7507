package teams

import (
	"fmt"
	"strings"

	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// countingSigner is the program with which git signs. It writes a line for each signature.
const countingSigner = `#!/bin/sh
[ "$2" != sign ] || echo signed >> ~/signatures
exec ssh-keygen "$@"
`

// countSignatures makes three common changes while a preview is open, and checks how often people sign.
func countSignatures(tm *team) {
	openPreview(tm)
	makeCommonChanges(tm, "dave")
	closePreview(tm, tm.pullRequest)
}

func countSignaturesWithTenPreviews(tm *team) {
	stage.Full(tm.t())
	tm.alice.pull()
	tm.fleet.follow(tm.alice, tm.bob, "jaco bootstrap environment add shop d e f g h i j --preview --domain 'shop-{env}.example.net'")
	awaitFreePreviews(tm, 10)
	makeCommonChanges(tm, "erin")
}

// makeCommonChanges changes the compose file, and adds a secret and a colleague. All of them use the given name.
func makeCommonChanges(tm *team, name string) {
	limitSignatures(tm, "a compose change", 2, func() {
		tm.alice.commitMessage(name)
		tm.fleet.ship(tm.alice, tm.bob)
	})
	tm.staging.message = name
	tm.production.message = name

	limitSignatures(tm, "a new secret", 2, func() { addSecret(tm, name) })

	limit := 4
	if tm.protected && tm.merges != directPush {
		limit++ // --sign adds the author's tag to the pull request with the secrets
	}
	limitSignatures(tm, "a new colleague", limit, func() {
		tm.alice.Write(map[string]string{"new.pub": tm.NewKey(name).Public})
		tm.fleet.follow(tm.alice, tm.bob, "jaco bootstrap signer add "+name+" ~/new.pub")
	})
}

// addSecret gives the first service a new secret in every environment, with three commands.
func addSecret(tm *team, name string) {
	for _, environment := range []string{"prod", "staging", "@previews"} {
		tm.alice.run(fmt.Sprintf("jaco bootstrap secret deployments/shop/env/%s/%s.sops.txt --generate", environment, name))
	}
	file := stage.Path("shop")
	if !strings.Contains(tm.alice.Run("cat "+file), "\nsecrets:") {
		tm.alice.edit(file, `(?m)^  `+tm.app.services[0].name+`:\n`, "${0}    secrets: []\n")
		tm.alice.Run("echo secrets: >> " + file)
	}
	tm.alice.edit(file, `secrets: \[`, "${0}"+name+", ")
	tm.alice.Run(fmt.Sprintf("echo '  %s: {file: %[1]s.sops.txt}' >> %s", name, file))
	tm.alice.Run(`git add deployments && git commit -q -m "Add a secret"`)
	tm.fleet.ship(tm.alice, tm.bob)
}

// limitSignatures checks that a task leaves nothing waiting, and that alice and bob together sign at most limit times.
func limitSignatures(tm *team, task string, limit int, do func()) {
	tm.T.Helper()
	people := []*person{tm.alice, tm.bob}
	for _, p := range people {
		p.Write(map[string]string{"count-signatures": countingSigner})
		p.Run(": > ~/signatures && chmod +x ~/count-signatures && git config gpg.ssh.program ~/count-signatures")
	}
	tm.alice.pull()
	do()
	tm.checkNothingWaits()
	count := 0
	for _, p := range people {
		count += strings.Count(p.Run("cat ~/signatures"), "signed")
	}
	tm.t().Logf("%s took %d signatures", task, count)
	if count < tm.approvals || count > limit {
		tm.t().Errorf("%s took %d signatures, want %d to %d", task, count, tm.approvals, limit)
	}
}
