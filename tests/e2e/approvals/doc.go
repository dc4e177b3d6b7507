// Package approvals tests changes that wait: for more approvals, because a commit is unsigned, or
// because trust.yaml is invalid. It checks that status reports them, that the printed commands work,
// and that other deployments are not blocked.
package approvals
