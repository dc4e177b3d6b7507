package month

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/traffic"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// brandCount is the number of rows in the table brands. The shop has a page for each row.
const brandCount = 30

// deleteRows deletes half of a table while visitors read its pages, and a scanner requests others. The chat must
// report that once. Although the newest backup has the damage, the printed and the manual's commands must return the
// rows.
func deleteRows(m *month) {
	stage.Full(m.t)
	chat := m.NewChat(m.root)
	m.openYAML("cluster.yaml").set("notifications",
		"{channels: {chat: {type: slack, url: '"+chat.URL+"', insecure: true}}}")
	m.pushAllApproved("Notify the team")
	m.SQL(m.database.name, fmt.Sprintf("CREATE TABLE brands (id int PRIMARY KEY, name text); "+
		"INSERT INTO brands SELECT generate_series(1, %d), 'brand'", brandCount))
	backUpNow(m)

	const alarm = "may have lost data"
	began := time.Now()
	rig.Eventually(m.t, waitTimeout, "the leader to learn the usual requests", func(context.Context) (bool, string) {
		return visitBrands(m) == brandCount && time.Since(began) > traffic.Window+time.Minute, ""
	}, m)
	if messages := chat.Messages(alarm); len(messages) > 0 {
		m.t.Fatalf("the scanner has caused the messages %q", messages)
	}

	m.SQL(m.database.name, "DELETE FROM brands WHERE id % 2 = 0")
	began = time.Now()
	var message string
	rig.Eventually(m.t, waitTimeout, "a notification about the missing pages", func(context.Context) (bool, string) {
		visitBrands(m)
		message = strings.Join(chat.Messages(alarm), "\n")
		return message != "", strings.Join(chat.Messages(""), "\n")
	}, m)
	m.t.Logf("after %s:\n%s", time.Since(began).Round(time.Second), message)
	shown := m.mustPrint(printedCommand(m, message, "To see the paths"),
		`(?s)Failing +web: \d+ for "/brands/\d*[02468]".*Warning .*`)[0]
	backUpNow(m)
	backupFlag := m.mustPrint(printedCommand(m, shown, "To list the backups"),
		`URLs went missing after .*\n.*/data'? (--backup \S+)`)[1]
	m.mustPrint("jaco bootstrap restore volume "+m.database.qualifiedName()+"/data 2>&1 || true",
		`(?s)choose a backup .*from before that, run: [^\n]*`+backupFlag)

	runTableRecipe(m, "brands", backupFlag)
	if served := visitBrands(m); served != brandCount {
		m.t.Errorf("after the restore, %d of %d pages are served", served, brandCount)
	}
	rig.Eventually(m.t, waitTimeout, "a notification about the returned pages", func(context.Context) (bool, string) {
		visitBrands(m)
		return len(chat.Messages("are served again")) == 1, strings.Join(chat.Messages(""), "\n")
	}, m)
	m.shop.waitForStatus("to lose its warning", func(d *status.Deployment) bool { return len(d.Warnings) == 0 })
	if messages := chat.Messages(alarm); len(messages) != 1 {
		m.t.Errorf("the team got %d notifications: %q", len(messages), messages)
	}
}

// visitBrands requests the page of each brand, and as many pages that have never existed. It returns the number of
// served pages.
func visitBrands(m *month) (served int) {
	for id := 1; id <= 2*brandCount; id++ {
		_, err := m.shop.request(m.t.Context(), m.Any().Node, http.MethodGet, fmt.Sprint("/brands/", id))
		if err == nil {
			served++
		}
	}
	return served
}
