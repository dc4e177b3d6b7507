// Package forge runs a cluster against a real Gitea that is configured as docs/approve/git-hosts.md says. It
// covers the webhook, commit statuses, each merge style, overlapping pull requests, an edit in the browser, and a
// pull request that adds a signer. It also takes thirty pull requests through three previews, with the commands of docs/deploy/pipeline.md.
// The tests use the API calls that correspond to Gitea's buttons.
package forge
