// Package month takes one cluster through a team's month, and never resets it. The cluster starts as a
// Docker Compose host with Traefik, a shop on PostgreSQL and a blog. The team follows the quick start and
// the import guide, and undoes a broken cutover. It adds staging to the shop, while the blog keeps its folder
// without env/, and CI previews pull requests and promotes images from staging.
// The team grows the cluster to three nodes, and lives
// through releases, rollbacks and faults. It backs up the database's folder,
// converts it into a volume, moves it, restores it after a failed migration, gives it its own deployment, and replaces its server.
// Finally it exports the deployments, and runs them under Docker Compose again.
// The team uses only git, the CLI, and the commands that JACO or the manual prints.
//
// A customer places orders through every node. The customer pauses only to make clear which orders a
// requested backup or restore covers. After each step, the suite checks that:
//
//   - every node reports every deployment as Healthy, and then serves the expected release;
//   - the database and the shop's volume have every acknowledged order, except that the database
//     lacks exactly the orders that a restore was asked to drop;
//   - the shop has received no order twice.
//
// Steps that do not depend on each other run in an order that a seed determines. The test logs the seed
// and the order. These environment variables control a run:
//
//	JACO_MONTH_SEED   the seed; by default random, or 1 with -short
//	JACO_MONTH_STEPS  the steps to run with their prerequisites, such as "floor,hung-blog"; by default all
//
// With -short, the steps make fewer releases, and the steps that suite teams also plays are skipped. So is
// "deleted-rows", which needs several minutes of requests.
//
// To add a step, write a function and list it in month_test.go with its prerequisites. A step must work
// after any other step except "leave", so it ends with all of the cluster's nodes running and no deployment held.
// A step that edits the repository needs the step "staging", which moves the shop's files.
package month
