package backups

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// notifying returns the lines of cluster.yaml that send all notifications to a chat.
func notifying(chat *stage.Chat) string {
	return fmt.Sprintf("notifications: {channels: {chat: {type: slack, url: %q, insecure: true}}}\n", chat.URL)
}

// awaitMessage waits for a message that matches a regular expression. It returns the match, followed by the submatches.
func awaitMessage(t *testing.T, c *stage.Cluster, chat *stage.Chat, pattern string) (match []string) {
	t.Helper()
	wanted := regexp.MustCompile(pattern)
	rig.Eventually(t, settleTime, "a message that matches "+pattern, func(context.Context) (bool, string) {
		messages := chat.Messages("")
		for _, message := range messages {
			if match = wanted.FindStringSubmatch(message); match != nil {
				t.Logf("the chat received:\n%s", message)
				return true, ""
			}
		}
		return false, strings.Join(messages, "\n")
	}, c)
	return match
}

// recoverHiddenRows follows the message about a node that has returned after its database was restored elsewhere.
// The manual's commands, on the volume that the message names, must return every acknowledged row.
func recoverHiddenRows(t *testing.T, c *stage.Cluster, chat *stage.Chat, client *client, returned stage.Member) {
	t.Helper()
	volume := awaitMessage(t, c, chat, `(?s)node `+returned.Name()+` is back.*Its volume (\S+) may have writes since `+
		`[^\n]* that shop/data lacks\. .*docs/data/restore\.md#recover-the-writes-since-the-backup`)[1]
	if missing, _, err := client.missing(t.Context(), time.Now()); err != nil || missing == 0 {
		t.Fatalf("the restore has hidden %d rows (error: %v), want some", missing, err)
	}

	shell := c.NewShell(t, returned, c.Alice, c.Repo)
	node, id := c.RunningContainer("shop", "db")
	placeholders := strings.NewReplacer(
		"jaco_shop_data:/var/lib/postgresql/data postgres:17", volume+":/data postgres:1",
		"-U app -d app", "-h 127.0.0.1 -U postgres -d postgres",
		"orders", "rows")
	for _, line := range stage.SectionCommands(t, "docs/data/restore.md", "Recover the writes since the backup") {
		host := node.Engine.Host()
		if strings.Contains(line, "old-db") {
			host = returned.Node.Engine.Host()
		}
		shell.Run(fmt.Sprintf("export DOCKER_HOST=%s db=%s; %s", host, id, placeholders.Replace(line)))
	}
	checkAllRows(t, client)
}

// checkAllRows checks that the database has every row that it has acknowledged.
func checkAllRows(t *testing.T, client *client) {
	t.Helper()
	missing, of, err := client.missing(t.Context(), time.Now())
	if err != nil || missing > 0 || of == 0 {
		t.Fatalf("of %d acknowledged rows, %d are missing (error: %v)", of, missing, err)
	}
	t.Logf("the database has all %d acknowledged rows", of)
}
