// Package teams runs the shipped pipelines for teams with different rules. Each team has its own Gitea, private
// registry and node. It builds its fleet with JACO's commands, as the guides and the printed steps say, and runs
// the workflows of examples/ci/github in act. The teams cover every pair of these choices:
//
//   - one or two approvals;
//   - direct pushes, merge commits or squash merges;
//   - an open or a protected branch;
//   - an imported or a new application;
//   - one or two images;
//   - a person or the bot releases.
//
// Each team opens a preview, merges, releases, ships an urgent change while a newer build is in staging, rolls back,
// and adds a colleague. Some teams also meet a rerun, a renamed workflow, Dependabot, an expired preview, a refused
// push of a release, or a merge during a rollback. After each step, nothing may wait or be held, and staging and
// production must serve the expected release.
//
// The suite changes only the workflows' addresses and time limits, and adds the second image as their comment says. It
// also removes the jobs' containers, and replaces the actions with the stand-ins in testdata, which really build and push.
//
// Two more tests run deploy.yaml with a receipt rule, and GitLab's pipeline.yaml in gitlab-ci-local.
// TestPipelineWithOldCLI gives the runner the CLI of release 0.7.0. TestEffortOfATeam and TestEffortAlone type the routine
// tasks at a terminal, and limit their command lines. They use a bare repository and PostgreSQL.
// With -short, only the hardest team runs.
//
// To add a step, write a function and list it in teams_test.go, with the teams that take it. To run one team, pass a
// part of its name to the suite runner, as in -run 'TestTeams/2approvals-direct'.
package teams
