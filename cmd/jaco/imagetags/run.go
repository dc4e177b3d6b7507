package imagetags

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/mail"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/gitsync"
	"github.com/jaco-sh/jaco/gitsync/images"
)

// The variables with the bot's credentials. The flags take precedence.
const (
	EnvSigningKey = "JACO_SIGNING_KEY"
	envGitToken   = "JACO_GIT_TOKEN" //nolint:gosec // the name of a variable
)

// botLimitFactor raises the limits of a fetch. Unlike a node, the bot reads the history back to a
// file's last change, however old, and each of its own commits adds five to seven objects.
const botLimitFactor = 20

// run performs the action on a temporary mirror of the repository.
func (f *imagesFlags) run(ctx context.Context, global *cli.Flags, action imagesAction, warnings io.Writer) (report *images.Report, err error) {
	updater := images.Updater{
		Branch:         f.branch,
		Now:            time.Now,
		DryRun:         f.dryRun,
		Environment:    f.environment,
		AllowDowngrade: f.downgrade,
		IfAllowed:      f.ifAllowed,
		Warn:           func(message string) { fmt.Fprintln(warnings, "Warning:", terminal.Sanitize(message)) },
	}
	updater.Backoff.Min, updater.Backoff.Max = 200*time.Millisecond, 3*time.Second
	if global.SelectsCluster() {
		updater.AskCluster = func(ctx context.Context) (*images.ClusterState, error) { return askCluster(ctx, global) }
	}
	if updater.Author, err = f.readAuthor(); err != nil {
		return nil, err
	}
	config, err := f.mirrorConfig()
	if err != nil {
		return nil, err
	}
	directory, err := os.MkdirTemp("", "jaco-images-")
	if err != nil {
		return nil, fmt.Errorf("create a temporary directory: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(directory)) }()
	config.Directory = filepath.Join(directory, "mirror")
	repository, err := gitsync.OpenMirror(config)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, repository.Close()) }()
	updater.Repository = repository.History(ctx)
	if updater.Registry, err = images.NewRegistry(); err != nil {
		return nil, err
	}
	report, err = action(ctx, &updater)
	if errors.Is(err, gitsync.ErrRefused) {
		err = cli.WithHint(err, "If the branch is protected, give the bot's account an exception (docs/approve/git-hosts.md#let-the-bot-push).")
	}
	return report, err
}

// readAuthor returns the bot's identity, with its key if it has one.
func (f *imagesFlags) readAuthor() (images.Author, error) {
	address, err := mail.ParseAddress(f.author)
	if err != nil || strings.ContainsAny(address.Name+address.Address, "<>\r\n\x00") || address.Name == "" {
		return images.Author{}, cli.Usagef("invalid --author %q: must be \"NAME <EMAIL>\"", f.author)
	}
	author := images.Author{Name: address.Name, Email: address.Address}
	key, origin := []byte(os.Getenv(EnvSigningKey)), EnvSigningKey
	switch {
	case f.signingKey != "":
		origin = "--signing-key"
		key, err = os.ReadFile(f.signingKey)
	case len(key) == 0: // a dry run
		return author, nil
	case !strings.Contains(string(key), "-----BEGIN "):
		return author, cli.WithHint(fmt.Errorf("%s must hold the private key's own text, which starts with -----BEGIN, and not a path or base64", origin),
			`If it holds a path, as GitLab's variables of type File do, add: --signing-key "$`+EnvSigningKey+`"`)
	}
	if err == nil {
		err = author.SetKey(key)
	}
	if err != nil {
		return author, fmt.Errorf("%s: %w", origin, err)
	}
	return author, nil
}

// mirrorConfig returns the configuration of the bot's mirror, without its directory.
func (f *imagesFlags) mirrorConfig() (config gitsync.Config, err error) {
	config = gitsync.DefaultConfig()
	config.Partial = true
	config.Limits.Objects *= botLimitFactor
	config.Limits.Commits *= botLimitFactor
	config.Repository.URL, config.Repository.Branch = f.repo, f.branch
	if isPath := strings.HasPrefix(f.repo, ".") || strings.HasPrefix(f.repo, "/"); isPath {
		if config.Repository.URL, err = filepath.Abs(f.repo); err != nil {
			return config, fmt.Errorf("--repo: %w", err)
		}
	}
	credentials := &config.Repository.Credentials
	if credentials.SSHKey, credentials.Token, credentials.KnownHosts, err = f.access.Read(); err != nil {
		return config, err
	}
	if token := os.Getenv(envGitToken); token != "" && f.access.TokenFile == "" && strings.HasPrefix(f.repo, "http") {
		credentials.Token = []byte(token)
	}
	return config, nil
}

// clusterTimeout limits how long the bot waits for the cluster's state, which it can do without.
const clusterTimeout = 30 * time.Second

// askCluster implements images.Updater.AskCluster.
func askCluster(ctx context.Context, global *cli.Flags) (state *images.ClusterState, err error) {
	ctx, cancel := context.WithTimeout(ctx, clusterTimeout)
	defer cancel()
	err = cli.WithClient(global, func(client *rpc.Client) error {
		cli.AwaitHead(ctx, client)
		state, err = images.ReadCluster(ctx, client)
		return err
	})
	return state, err
}
