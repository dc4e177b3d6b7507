package notify

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/jaco-sh/jaco/desired"
)

// statusReceiver is the receiver name of the forge. It cannot collide with a channel, because
// channel names cannot contain a dot.
const statusReceiver = "commit.status"

// maxDescription is GitHub's length limit for a status description. Other forges allow more.
const maxDescription = 140

// forgeSender writes commit statuses.
type forgeSender struct {
	config desired.CommitStatuses
	client *client
}

var _ sender = (*forgeSender)(nil)

// send implements sender.
func (s *forgeSender) send(ctx context.Context, m message) error {
	token, err := s.client.secret(ctx, s.config.Token)
	if err != nil {
		return err
	}
	c, err := s.request(m, token)
	if err != nil {
		return err
	}
	err = s.client.post(ctx, c)
	var answered *answerError
	if !errors.As(err, &answered) {
		return err
	}
	if s.config.Forge == desired.GitLab && answered.code == http.StatusBadRequest && strings.Contains(answered.said, "Cannot transition status") {
		return nil // GitLab rejects a state that the commit already has
	}
	if advice := s.advice(answered); advice != "" {
		return fmt.Errorf("%w; %s", err, advice)
	}
	return err
}

// advice returns a remedy if the forge rejected the token, and "" otherwise. The forge's response
// does not name the missing permission.
func (s *forgeSender) advice(answered *answerError) string {
	const token = "the token in notifications.statuses of cluster.yaml "
	said := strings.ToLower(answered.said)
	switch {
	case answered.code == http.StatusUnauthorized:
		return token + "is wrong, revoked or expired: put another there"
	case answered.code == http.StatusNotFound && !strings.Contains(said, "commit"):
		return token + "may not see " + s.config.Repository + ", or the repository has another name"
	case answered.code != http.StatusForbidden || strings.Contains(said, "rate limit"):
		return ""
	}
	switch s.config.Forge {
	case desired.GitLab:
		return token + "needs the scope api, and the role Developer in " + s.config.Repository +
			"; where the branch is protected, a role that may push or merge to it, mostly Maintainer"
	case desired.GitHub:
		return token + "needs the permission to write commit statuses of " + s.config.Repository
	default: // Gitea and Forgejo
		return token + "needs the scope write:repository, and its user the right to write to " + s.config.Repository
	}
}

// request builds the API call that sets a commit status. See
// https://docs.github.com/en/rest/commits/statuses#create-a-commit-status,
// https://docs.gitlab.com/api/commits/#set-commit-pipeline-status, and repoCreateStatus in
// https://docs.gitea.com/api/ and https://forgejo.org/docs/latest/user/api-usage/.
func (s *forgeSender) request(m message, token string) (call, error) {
	name := "jaco/" + m.info.name
	if m.status.unit != "" {
		name += "/" + m.status.unit
	}
	fields := map[string]string{"state": s.state(m.status.state), "context": name, "description": cut(m.status.description, maxDescription)}
	if s.config.Link != "" {
		fields["target_url"] = s.config.Link
	}
	body, err := encode(fields)
	c := call{
		address:  s.config.API + "/repos/" + s.config.Repository + "/statuses/" + m.status.revision,
		insecure: s.config.Insecure, header: http.Header{}, body: body, hide: []string{token},
	}
	switch s.config.Forge {
	case desired.GitLab:
		c.address = s.config.API + "/projects/" + url.PathEscape(s.config.Repository) + "/statuses/" + m.status.revision
		c.header.Set("Private-Token", token)
	case desired.GitHub:
		c.header.Set("Authorization", "Bearer "+token)
		c.header.Set("Accept", "application/vnd.github+json")
		c.header.Set("X-Github-Api-Version", "2022-11-28")
	default: // Gitea and Forgejo
		c.header.Set("Authorization", "token "+token)
	}
	return c, err
}

// state returns the forge's name for st.
func (s *forgeSender) state(st state) string {
	switch {
	case st == stateReplaced && s.config.Forge == desired.GitLab:
		return "canceled"
	case st == stateReplaced:
		return "error"
	case st == stateFailure && s.config.Forge == desired.GitLab:
		return "failed"
	}
	return string(st)
}
