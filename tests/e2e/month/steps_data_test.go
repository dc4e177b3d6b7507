package month

import (
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/scheduler/dryrun"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// databaseBackup is the database's x-jaco-backup. It is scheduled for February 29, so that the steps decide
// which backup is the newest.
const databaseBackup = `
schedule: "0 0 29 2 *"
dump: {command: [pg_dump, -h, 127.0.0.1, -U, postgres, -Fc, postgres]}
verify:
  restore: [pg_restore, -h, 127.0.0.1, -U, postgres, -d, postgres, --clean, --if-exists, --exit-on-error]
  check: [psql, -h, 127.0.0.1, -U, postgres, -c, select count(*) > 0 from rows]
`

// databaseFolder returns the host path in which the Compose project kept the database.
func (m *month) databaseFolder() string { return filepath.Join(m.alice.Home, "srv/shop/data") }

// databaseNode returns the node to which the database moves. No shell and no site depends on its machine.
func (m *month) databaseNode() string { return m.Member(2).Name() }

// backUpFolder adds a backup to the database's host path, without a restart.
func backUpFolder(m *month) {
	row := `shop@prod:` + regexp.QuoteMeta(m.databaseFolder()) + ` +` + m.Member(0).Name()
	m.mustPrint("jaco status backups", row+` +- +no backup`)
	before := m.Started("shop")

	m.openYAML("cluster.yaml").set("backup", fmt.Sprintf(`{targets: {nas: {local: true, path: %s/nas, password: %q}}, cluster: {schedule: "*/30 * * * *"}}`,
		m.Rig.Dir, m.alice.Run("echo the password of the backups | jaco bootstrap secret backup 2>/dev/null")))
	m.openYAML("cluster.yaml").set("backup.recovery_keys", fmt.Sprintf("[%q]", strings.TrimSpace(m.Alice.Public)))
	m.openYAML(m.shop.file("compose.yaml")).set("services.db.volumes",
		"- type: bind\n  source: ./data\n  target: /data\n  x-jaco-backup:"+strings.ReplaceAll(databaseBackup, "\n", "\n    "))
	m.pushAllApproved("Back up the database")
	m.Eventually(waitTimeout, "a verified backup of the folder", func(st *status.Status) (bool, string) {
		return slices.ContainsFunc(st.Backups, func(b status.Backup) bool {
			return b.HostPath == m.databaseFolder() && b.ProvedAt != nil
		}), fmt.Sprintf("%+v", st.Backups)
	})
	m.mustPrint("jaco status backups", row+` +nas +ok `)
	if after := m.Started("shop"); !maps.Equal(after, before) {
		m.t.Errorf("adding the backup restarted the shop: %v became %v", before, after)
	}
}

// convertFolder replaces the database's host path with a volume, and moves the volume. The folder must keep
// the files that the database left in it.
func convertFolder(m *month) {
	readFolder := func() string {
		return m.alice.Run("cd " + m.databaseFolder() + " && find . -printf '%p %U:%G %m %s %T@\\n' | sort | cksum && find . -type f | sort | xargs cat | cksum")
	}
	compose := m.openYAML(m.shop.file("compose.yaml"))
	compose.set("services.db.volumes", `["data:/data"]`)
	compose.set("volumes.data", "x-jaco-backup:"+strings.ReplaceAll(databaseBackup, "\n", "\n  "))
	winner := m.mustPrint("jaco status plan", `services\.db\.volumes\[/data\]: this change has no effect, because (\S+/compose\.jaco\.yaml):`)[1]
	production := m.openYAML(winner)
	production.cut("services.db")
	production.set("volumes.data", "x-jaco-from: "+m.databaseFolder())
	m.shop.pushApproved("Keep the database in a volume")
	m.shop.waitForRollout()
	before := readFolder()
	m.alice.Run("test -s " + m.databaseFolder() + "/pgdata/global/pg_control")
	checkOrders(m)

	production.set("volumes.data", "x-jaco-node: "+m.databaseNode())
	m.edit(m.shop.ownFile("jaco.yaml"), `  - name: db\n(    .*\n)*`, "")
	m.shop.pushApproved("Move the database")
	m.shop.waitForRollout()
	if node, _ := m.RunningContainer("shop", "db"); node.Name != m.databaseNode() {
		m.t.Errorf("the database runs on %s, want %s", node.Name, m.databaseNode())
	}
	m.waitUntilPrinted("jaco status volumes", regexp.QuoteMeta(m.databaseFolder())+` +`+m.Member(0).Name()+` +unused`)
	if after := readFolder(); after != before {
		m.t.Errorf("the folder changed after the conversion: its checksums were\n%sand are\n%s", before, after)
	}
}

// backUpNow requests a backup of the database, and lets the customer place further orders. It returns the
// number of acknowledged orders in the backup.
func backUpNow(m *month) (saved int) {
	m.t.Helper()
	m.customer.pauseDuring(func(acknowledged int) {
		saved = acknowledged
		m.bob.Run("jaco audit review " + m.database.qualifiedName() + " --backup --sign --yes")
	})
	checkOrders(m)
	return saved
}

// restoreDatabase restores one table, and then the whole backup with the printed command, which drops exactly the
// orders since that backup.
func restoreDatabase(m *month) {
	m.SQL(m.database.name, "CREATE TABLE products (id int PRIMARY KEY, price int); INSERT INTO products VALUES (1, 10), (2, 20)")
	m.SQL(m.database.name, "CREATE TABLE reviews (product int REFERENCES products ON DELETE CASCADE); INSERT INTO reviews VALUES (1)")
	saved := backUpNow(m)
	restoreTable(m)
	previous := liveDatabaseVolume(m)
	machine, _ := m.RunningContainer(m.database.name, "db")

	m.mustPrint(m.mustPrint("jaco status backups "+m.database.qualifiedName(), `jaco bootstrap restore volume .*`)[0], `(?m)^Wrote deployments/`)
	if plan := readJSON[dryrun.Plan](m, "jaco status plan"); len(plan.HiddenWrites) != 1 || plan.HiddenWrites[0].Volume != "data" {
		m.t.Errorf("the plan does not warn that the restore hides writes:\n%s", m.alice.Run("jaco status plan"))
	}
	m.customer.pauseDuring(func(int) {
		m.database.pushApproved("Restore the database")
		m.alice.Run("jaco status --wait")
		m.customer.dropOrdersAfter(saved)
	})
	recoverLaterRows(m, previous, machine)
}

// liveDatabaseVolume returns the copy that the database uses.
func liveDatabaseVolume(m *month) status.Volume {
	volumes := m.Any().Status().Volumes
	return volumes[slices.IndexFunc(volumes, func(v status.Volume) bool {
		return v.Live && v.Deployment == m.database.name && v.Name == "data"
	})]
}

// recoverLaterRows runs the manual's commands to copy a product from the previous volume, which is on the given
// machine. That product was added after the backup.
func recoverLaterRows(m *month, previous status.Volume, machine *rig.Node) {
	m.SQL(m.database.name, "INSERT INTO products VALUES (4, 40)")
	if out := m.alice.Run("jaco status " + m.database.qualifiedName()); strings.Contains(out, "--rollback") {
		m.t.Errorf("status offers the release from before the restore:\n%s", out)
	}
	node, id := m.RunningContainer(m.database.name, "db")
	placeholders := strings.NewReplacer(
		"jaco_shop_data:/var/lib/postgresql/data postgres:17", previous.Engine+":/data postgres:test",
		"-U app -d app", "-h 127.0.0.1 -U postgres -d postgres", "orders", "products")
	for _, line := range stage.SectionCommands(m.t, "docs/data/restore.md", "Recover the writes since the backup") {
		host := node.Engine.Host()
		if strings.Contains(line, "old-db") {
			host = machine.Engine.Host()
		}
		m.alice.Run(fmt.Sprintf("export DOCKER_HOST=%s db=%s; %s", host, id, placeholders.Replace(line)))
	}
	got := m.SQL(m.database.name, "SELECT string_agg(id || '=' || price, ' ' ORDER BY id) FROM products")
	if got != "1=10 2=20 3=30 4=40" {
		m.t.Errorf("after the recovery of the later rows, the table has %q", got)
	}
}

// restoreTable damages the table products, and repairs it with the manual's commands. All orders must stay, and
// so must the table's newer rows, and the rows that refer to the table.
func restoreTable(m *month) {
	m.SQL(m.database.name, "UPDATE products SET price = 0; DELETE FROM products WHERE id = 2; "+
		"INSERT INTO products VALUES (3, 30)")
	runTableRecipe(m, "products", "")
	m.mustPrint("jaco bootstrap restore files "+m.database.qualifiedName()+" --target ~/nas.yaml", `(?m)^data .* dump `)
	if got := m.SQL(m.database.name, "SELECT string_agg(id || '=' || price, ' ' ORDER BY id) FROM products"); got != "1=10 2=20 3=30" {
		m.t.Errorf("the restored table has the rows %q", got)
	}
	if got := m.SQL(m.database.name, "SELECT count(*) FROM reviews"); got != "1" {
		m.t.Errorf("the referring table has %s rows, want 1", got)
	}
	checkOrders(m)
}

// runTableRecipe restores one table with the manual's commands. If backupFlag is empty, it uses the newest backup.
func runTableRecipe(m *month, table, backupFlag string) {
	node, id := m.RunningContainer(m.database.name, "db")
	placeholders := strings.NewReplacer("shop/data", m.database.qualifiedName()+"/data", "products", table,
		"-U app -d app", "-h 127.0.0.1 -U postgres -d postgres", "--to ~/out", "--to ~/out "+backupFlag)
	for _, heading := range []string{"Extract one file", "Restore one table"} {
		for _, line := range stage.SectionCommands(m.t, "docs/data/restore.md", heading) {
			if strings.HasPrefix(line, "awk ") { // the shop has its own dump command
				line = stage.SectionCommands(m.t, "docs/data/restore.md", "Copy a table from pg_dump -Fc")[0]
			}
			m.mustPrint(fmt.Sprintf("export DOCKER_HOST=%s db=%s; %s", node.Engine.Host(), id, placeholders.Replace(line)), "")
		}
	}
	m.alice.Run("rm -r ~/out")
}

// undoRestoreOfImportedVolume restores the shop's imported volume, and returns to its data as printed. A backup of
// that data must follow, and a restore must warn about the backup of the abandoned copy.
func undoRestoreOfImportedVolume(m *month) {
	m.alice.Run("git pull -q --ff-only")
	before := m.Head()
	m.openYAML(m.shop.file("compose.yaml")).set("volumes.receipts", `x-jaco-backup: {schedule: "0 0 29 2 *"}`)
	m.shop.pushApproved("Back up the receipts")
	m.alice.Run("jaco status --wait")
	m.bob.Run("jaco audit review shop@prod --backup --sign --yes")
	checkOrders(m) // the backup lacks these orders

	const restore = "jaco bootstrap restore volume shop@prod/receipts"
	m.customer.pauseDuring(func(int) {
		printed := m.mustPrint(restore, "(?s)later, set `name: (.*?)` and `x-jaco-restore: (.*?)`.*Wrote (\\S+\\.yaml)")
		m.shop.pushApproved("Restore the receipts")
		m.shop.waitForRollout()
		m.bob.Run("jaco audit review shop@prod --backup --sign --yes")
		file := m.openYAML(printed[3])
		file.set("volumes.receipts.name", printed[1])
		file.set("volumes.receipts.x-jaco-restore", printed[2])
		m.shop.pushApproved("Undo the restore")
		m.shop.waitForRollout()
	})
	checkOrders(m)
	abandoned := " --backup " + waitForBackupAfterUndo(m).UTC().Format("2006-01-02T15:04:05")
	advised := m.mustPrint(restore+abandoned, `backup is of another copy .* pass( --backup \S+)`)[1]
	for _, command := range []string{restore, restore + advised} {
		m.alice.Run("git restore deployments")
		if out := m.alice.Run(command); strings.Contains(out, "another copy") {
			m.t.Errorf("%s selects a backup of another copy:\n%s", command, out)
		}
	}
	m.mustPrint("jaco status plan", `will be restored into .* from the backup of`)

	m.alice.Run("git restore --source " + before + " deployments/shop")
	m.shop.pushApproved("Stop backing up the receipts")
	m.shop.waitForRollout()
}

// waitForBackupAfterUndo waits until the receipts have a verified backup that is newer than the backup of their
// abandoned copy. It returns the time of the abandoned copy's backup.
func waitForBackupAfterUndo(m *month) (abandoned time.Time) {
	m.Eventually(waitTimeout, "a backup after the undone restore", func(st *status.Status) (bool, string) {
		for _, b := range st.Backups {
			i := slices.IndexFunc(b.Entries, func(e status.BackupEntry) bool { return e.OtherCopy })
			if b.Volume == "receipts" && i >= 0 {
				abandoned = b.Entries[i].At
				return b.ProvedAt != nil && b.ProvedAt.After(abandoned), fmt.Sprintf("%+v", b)
			}
		}
		return false, fmt.Sprintf("%+v", st.Backups)
	})
	return abandoned
}

// moveImportedVolume moves the shop's imported volume as the guide describes, which must start the shop only once. It
// then moves the volume back, plans a return to the other copy, and makes the volume external again.
func moveImportedVolume(m *month) {
	m.alice.Run("git pull -q --ff-only")
	before, home := m.Head(), m.shop.node().Name()
	production := m.openYAML(m.shop.file("compose.jaco.yaml"))
	production.cut("volumes.receipts.external")
	production.cut("volumes.receipts.x-jaco-home")
	m.edit(m.shop.ownFile("jaco.yaml"), `  - name: web\n(    .*\n)*`, "")
	if plan, code := m.alice.Try("jaco status plan"); code != 0 { // web was the last pinned service
		m.wantText(plan, "services: must be a list; if it has no entries, remove the line")
		m.edit(m.shop.ownFile("jaco.yaml"), `(?m)^services:\n`, "")
	}
	for _, node := range []string{m.Member(1).Name(), home} {
		since := time.Now().Format(time.RFC3339Nano)
		production.set("volumes.receipts.x-jaco-node", node)
		m.mustPrint("jaco status plan", `x-jaco-node: .* → \{receipts: `+node)
		m.shop.pushApproved("Move the receipts")
		m.shop.waitForRollout()
		// The log also lists a plan that was refused, because the state had changed.
		plans := m.alice.Run("jaco audit --type plan-applied -o wide --since " + since + " | grep -v '(refused: '")
		started := regexp.MustCompile(`web\.1 on [\w-]+`).FindAllString(plans, -1)
		if on := m.shop.node().Name(); on != node || len(started) != 1 {
			m.t.Fatalf("the shop has started the replicas %v, and runs on %s; want one replica on %s", started, on, node)
		}
		checkOrders(m)
	}
	m.mustPrint("jaco status logs shop@prod/web --tail 1 2>&1", `web\.1: replica \S+ replaces \S+ here`)

	production.cut("volumes.receipts.x-jaco-node")
	production.set("volumes.receipts.x-jaco-home", m.Member(1).Name())
	m.mustPrint("jaco status plan", `(?s)web +moved +x-jaco-home: .*shop@prod/web +0 +0 +1 +0`)

	m.alice.Run("git restore --source " + before + " deployments/shop")
	m.shop.pushApproved("Make the receipts external again")
	m.shop.waitForRollout()
}

// failMigration releases a migration that deletes half of the orders, and then fails. The restore must not run the migration
// again, and the fixed release must find every order of the backup.
func failMigration(m *month) {
	saved := backUpNow(m)
	m.customer.pauseDuring(func(int) {
		countOrders := func() string { return m.SQL(m.shop.name, "SELECT count(*) FROM rows") }
		before := countOrders()
		m.shop.configure("migrated", "migration")
		m.shop.pushApproved("Migrate the orders")
		waitForAutomaticRollback(m.shop)
		if countOrders() == before {
			m.t.Fatalf("the migration has left all %s orders", before)
		}

		restore := m.mustPrint("jaco status backups "+m.shop.qualifiedName(), `jaco bootstrap restore volume .*`)[0]
		m.alice.Run(m.mustPrint("! "+restore, `git stash .*`)[0])
		m.mustPrint(restore, `(?m)^Wrote deployments/`)
		m.shop.committed.message = m.shop.expected.message
		m.shop.pushApproved("Restore the database")
		m.shop.waitForRollout()
		m.customer.dropOrdersAfter(saved)
	})
	checkOrders(m)
	m.shop.deploy("migrated")
}

// splitStack moves the database into its own deployment, and forgets x-jaco-from. The old database must serve
// every order until the first remedy is pushed.
func splitStack(m *month) {
	shopdb := &deployment{m: m, name: "shopdb"}
	moveDatabaseFiles(m, shopdb)
	m.mustPrint("jaco status plan", `shopdb@prod would wait: `)
	planned := readJSON[dryrun.Plan](m, "jaco status plan").DataWaits
	if len(planned) != 1 || planned[0].Deployment != shopdb.name {
		m.t.Fatalf("the plan has the waits %+v, want one for shopdb", planned)
	}

	running := m.Started("shop")
	_, failures := m.customer.waitForOrders()
	m.pushAllApproved("Give the database its own deployment")
	m.shop.waitForStatus("to be held", func(d *status.Deployment) bool { return d.Sync == status.AxisHeld })
	remedy := shopdb.waitForRemedies(planned[0].Code, verified.KeyFrom)[0]
	if remedy.HidesWrites || remedy.String() != planned[0].Remedies[0].String() {
		m.t.Fatalf("status advises %q, and the plan advised %q; want the same remedy, which keeps all writes", remedy, planned[0].Remedies[0])
	}
	m.t.Log(m.alice.Run("jaco status shopdb --patch | git apply"))
	if waits := readJSON[dryrun.Plan](m, "jaco status plan").DataWaits; len(waits) > 0 {
		m.t.Fatalf("after the remedy %q, the plan still has the waits %+v", remedy, waits)
	}
	checkNoOrderFailed(m, failures, "the hold")
	if now := m.Started("shop"); !maps.Equal(now, running) || len(m.Started(shopdb.name)) > 0 {
		m.t.Fatalf("containers changed during the hold: the shop's %v became %v, and shopdb has %v", running, now, m.Started(shopdb.name))
	}

	shopdb.pushApproved("Continue with the old data")
	m.alice.Run("jaco status --wait")
	m.database = shopdb
}

// moveDatabaseFiles moves the database's service and volume from the shop's files to a new deployment. It then
// fixes the plan's refusal as the plan advises, and pushes only trust.yaml.
func moveDatabaseFiles(m *month, to *deployment) {
	m.Check(m.Repo.Write(map[string]string{
		to.file("jaco.yaml"):    "environment: [secrets.sops.env]\n",
		to.file("compose.yaml"): "services:\n  db: {}\nvolumes:\n  data: {}\nnetworks:\n  proxy: {external: true}\n",
	}))
	m.alice.Run("jaco bootstrap secret --show " + m.shop.ownFile("secrets.sops.env") + " DB_PASSWORD |" +
		" jaco bootstrap secret " + to.file("secrets.sops.env") + " DB_PASSWORD")
	old, compose := m.openYAML(m.shop.file("compose.yaml")), m.openYAML(to.file("compose.yaml"))
	old.cut("services.web.depends_on")
	compose.set("services.db", old.cut("services.db"))
	compose.set("services.db.networks", "[proxy]")
	compose.set("volumes.data", m.openYAML(m.shop.file("compose.jaco.yaml")).cut("volumes.data"))
	compose.set("volumes.data.x-jaco-backup", old.cut("volumes.data.x-jaco-backup"))
	old.cut("volumes.data")

	const refusedPlan = "jaco status plan; test $? = 4"
	entry := m.mustPrint(refusedPlan, `\{deployment: shopdb, .*\]\}`)[0]
	m.edit("trust.yaml", `(?m)^allow:`, "$0\n  - "+entry)
	m.pushTrust("Grant privileges to the database")
}

// replaceServer destroys the database's machine, joins a new machine under the old name, and follows status.
// Only the orders since the last backup are lost.
func replaceServer(m *month) {
	m.waitForThreeVoters()
	saved := backUpNow(m)
	dead, name := m.Member(2), m.databaseNode()
	m.customer.stopOrderingThrough(dead.Node)
	m.Check(dead.Node.PowerOff(m.t.Context()))

	m.waitUntilPrinted("jaco status nodes", `(?m)^`+name+` .*Down`)
	if remedies := m.database.waitForRemedies(verified.DataNodeDown, verified.KeyRestore); remedies[0].HidesWrites {
		m.t.Errorf("the first remedy for a node that may return hides writes: %s", remedies[0])
	}
	m.nextNodeName = name
	addNode(m)

	m.apply(m.database.waitForRemedies(verified.DataLost, verified.KeyRestore)[0])
	m.customer.dropOrdersAfter(saved)
	m.database.pushApproved("Restore the database")
	m.alice.Run("jaco status --wait")
}
