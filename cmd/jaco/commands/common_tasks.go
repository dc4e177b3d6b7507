package commands

import (
	"fmt"
	"strings"
)

// commonTasks lists the tasks that "jaco --help" shows, for a deployment named shop.
var commonTasks = []struct{ task, command string }{
	{"Preview a change", "jaco status plan"},
	{"Deploy", "git commit -S -a && git push"},
	{"Review, sign and push edits", "jaco audit review . --sign"},
	{"Follow a deploy", "jaco status shop --wait"},
	{"Set a secret", "jaco bootstrap secret deployments/shop/key.sops.txt --sign"},
	{"Read the logs", "jaco status logs shop"},
	{"Approve what waits for you", "jaco audit review --sign"},
	{"Approve a change", "jaco audit review shop --sign"},
	{"Roll back", "jaco audit review shop --rollback --hold --sign"},
	{"Fix a held or refused change", "jaco status shop --patch --sign"},
	{"Restore a volume", "jaco bootstrap restore volume shop/data"},
	{"Add or remove a colleague", "jaco bootstrap signer add bob bob.pub"},
	{"Move a Compose host in", "jaco bootstrap import"},
	{"Return to Compose", "jaco bootstrap export ~/stacks"},
}

// describeCommonTasks returns the table of commonTasks.
func describeCommonTasks() string {
	var out strings.Builder
	out.WriteString("Common tasks, to run in a clone of the repository:")
	for _, t := range commonTasks {
		fmt.Fprintf(&out, "\n  %-30s%s", t.task, t.command)
	}
	return out.String()
}
