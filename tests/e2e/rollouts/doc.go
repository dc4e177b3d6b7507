// Package rollouts tests jobs and failed rollouts on real engines. It covers scheduled and
// on-demand jobs, migration gates, rollbacks under constant load, a job that commits image
// updates, and the tags that restart, retry and run commands.
package rollouts
