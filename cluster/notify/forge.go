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
	response, ok := errors.AsType[*responseError](err)
	if !ok {
		return err
	}
	if s.config.Forge == desired.GitLab && response.code == http.StatusBadRequest && strings.Contains(response.body, "Cannot transition status") {
		return nil // GitLab rejects a state that the commit already has
	}
	if advice := s.advice(response); advice != "" {
		return fmt.Errorf("%w; %s", err, advice)
	}
	return err
}

// advice returns a remedy if the forge rejected the token, and "" otherwise. The remedy is needed
// because the forge's response does not name the missing permission.
func (s *forgeSender) advice(response *responseError) string {
	const token = "the token in notifications.statuses of cluster.yaml "
	body := strings.ToLower(response.body)
	switch {
	case response.code == http.StatusUnauthorized:
		return token + "is wrong, revoked or expired: replace it"
	case response.code == http.StatusNotFound && !strings.Contains(body, "commit"):
		return token + "has no access to " + s.config.Repository + ", or the repository name is wrong"
	case response.code != http.StatusForbidden || strings.Contains(body, "rate limit"):
		return ""
	}
	switch s.config.Forge {
	case desired.GitLab:
		return token + "needs the api scope and the Developer role in " + s.config.Repository +
			"; for a protected branch, it needs a role that may push or merge to that branch, usually Maintainer"
	case desired.GitHub:
		return token + "needs write permission for commit statuses in " + s.config.Repository
	default: // Gitea and Forgejo
		return token + "needs the write:repository scope, and its user needs write access to " + s.config.Repository
	}
}

// request builds the API call that sets a commit status. See
// https://docs.github.com/en/rest/commits/statuses#create-a-commit-status,
// https://docs.gitlab.com/api/commits/#set-commit-pipeline-status, and repoCreateStatus in
// https://docs.gitea.com/api/ and https://forgejo.org/docs/latest/user/api-usage/.
func (s *forgeSender) request(m message, token string) (request, error) {
	name := "jaco/" + m.info.qualifiedName()
	if m.status.unit != "" {
		name = "jaco/" + m.info.name + "/" + m.info.qualify(m.status.unit)
	}
	fields := map[string]string{"state": s.stateName(m.status.state), "context": name, "description": truncate(m.status.description, maxDescription)}
	if s.config.Link != "" {
		fields["target_url"] = s.config.Link
	}
	if s.config.Forge == desired.GitLab {
		fields["ref"] = m.info.branch // otherwise GitLab may pick the pipeline of another branch
	}
	body, err := encode(fields)
	c := request{
		address:  s.config.API + "/repos/" + s.config.Repository + "/statuses/" + m.status.revision,
		insecure: s.config.Insecure, header: http.Header{}, body: body, secrets: []string{token},
	}
	switch s.config.Forge {
	case desired.GitLab:
		c.address = s.config.API + "/projects/" + url.PathEscape(s.config.Repository) + "/statuses/" + m.status.revision
		c.header.Set("Private-Token", token)
	case desired.GitHub: // without X-Github-Api-Version, because GitHub retires each version
		c.header.Set("Authorization", "Bearer "+token)
		c.header.Set("Accept", "application/vnd.github+json")
	default: // Gitea and Forgejo
		c.header.Set("Authorization", "token "+token)
	}
	return c, err
}

// stateName returns the forge's name for st.
func (s *forgeSender) stateName(st commitState) string {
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
