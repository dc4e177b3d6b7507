package teams

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strings"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// undoBadImage lets bob alone undo a release of a service with uploads, with the command of the alarm.
func undoBadImage(tm *team) {
	stage.Full(tm.t())
	chat := tm.NewChat(tm.t())
	addUploads(tm, chat)
	tm.Check(os.WriteFile(uploadPath(tm, "before"), nil, 0o600))

	tm.runPipeline(tm.app.mergeBroken())
	if !tm.botReleases {
		signRelease(tm)
		tm.alice.Run("jaco status shop@prod --wait")
	}
	tm.Check(os.WriteFile(uploadPath(tm, "during"), nil, 0o600))
	var command string
	rig.Eventually(tm.T, waitTimeout, "an alarm with a command", func(context.Context) (bool, string) {
		tm.get("http://" + productionDomain)
		alarms := strings.Join(chat.Messages("shop@prod"), "\n")
		command = regexp.MustCompile("jaco audit review [^`\n]*").FindString(alarms)
		return command != "", alarms
	})
	wantText(tm.T, tm.bob.run(command+" --yes"), "may not read what the new one wrote")
	tm.checkServes("http://"+productionDomain, tm.production)
	for _, name := range []string{"before", "during"} {
		rig.Must[os.FileInfo](tm.T)(os.Stat(uploadPath(tm, name)))
	}

	tm.pipeline.run(tm.app.mergeBroken()) // a pipeline that releases fails here
	tm.bob.run("jaco status shop@prod --wait")
	tm.checkServes("http://"+productionDomain, tm.production)

	fix := tm.app.merge()
	tm.pipeline.run(fix)
	tm.expectInStaging(fix)
	if tm.botReleases {
		tm.alice.run("jaco audit review shop@prod --retry --sign --yes")
		tm.expectInProduction()
	} else {
		releaseStaging(tm)
	}
}

// addUploads gives web a volume, and sends the cluster's alarms to a chat.
func addUploads(tm *team, chat *stage.Chat) {
	const channels = "notifications: {channels: {ops: {type: slack, events: [degraded], url: %q, insecure: true}}}"
	tm.alice.pull()
	tm.alice.Run("echo '" + fmt.Sprintf(channels, chat.URL) + "' >> cluster.yaml && git commit -qam 'Send alarms'")
	tm.fleet.pushTrust(tm.alice) // only a root signer may approve cluster.yaml

	tm.alice.edit(stage.Path("shop"), `(?m)^  web:\n`, "  web:\n    volumes: [uploads:/uploads]\n")
	tm.alice.Run("echo 'volumes: {uploads: {}}' >> " + stage.Path("shop") + " && git commit -qam 'Add uploads'")
	tm.fleet.ship(tm.alice, tm.bob)
	tm.alice.Run("jaco status --wait")
}

// uploadPath returns the path of a file in the volume of production's web service.
func uploadPath(tm *team, name string) string {
	const filters = "--filter label=sh.jaco.deployment=shop --filter label=sh.jaco.service=web"
	pid := tm.alice.Run("docker inspect --format '{{.State.Pid}}' $(docker ps -q " + filters + ")")
	return "/proc/" + strings.TrimSpace(pid) + "/root/uploads/" + name
}
