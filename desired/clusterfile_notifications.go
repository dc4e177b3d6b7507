package desired

import (
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/desired/yamlschema"
)

// Notifications is the notifications section of cluster.yaml.
type Notifications struct {
	// Statuses configures the commit statuses that are sent to the git host. It is nil if none are
	// sent.
	Statuses *CommitStatuses
	Channels []Channel // sorted by name
}

// CommitStatuses configures the commit statuses that are sent to the git host.
type CommitStatuses struct {
	Forge Forge
	// API is the base URL of the forge's API. For GitHub and GitLab it defaults to the public
	// service.
	API        string
	Repository string // "owner/name"; GitLab also allows subgroups
	Token      string // a secret with permission to write statuses; see IsEncrypted
	Link       string // the optional URL that a status links to
	Insecure   bool   // allow an http API URL
}

// Forge is a kind of git host with an API for commit statuses.
type Forge string

// The forges.
const (
	GitHub  Forge = "github"
	GitLab  Forge = "gitlab"
	Gitea   Forge = "gitea"
	Forgejo Forge = "forgejo"
)

// Channel is one receiver of notifications.
type Channel struct {
	Name string
	Type ChannelType
	// URL is the endpoint to post to. If the URL must stay secret, URLSecret holds it and URL is
	// empty.
	URL       string
	URLSecret string
	Secret    string       // the signing secret; WebhookChannel only
	Events    []NoticeKind // sorted; empty only for a HeartbeatChannel
	Insecure  bool         // allow an http URL
}

// ChannelType selects the payload format of a channel.
type ChannelType string

// The types of channels.
const (
	WebhookChannel ChannelType = "webhook" // JSON, signed according to Standard Webhooks
	SlackChannel   ChannelType = "slack"   // a Slack-compatible incoming webhook
	// HeartbeatChannel gets no notifications, but a GET request every minute while the cluster has a leader.
	HeartbeatChannel ChannelType = "heartbeat"
)

// NoticeKind is the type of event that a notification reports.
type NoticeKind string

// The kinds of notifications.
const (
	NoticeRefused   NoticeKind = "refused"           // a commit was refused, or its content does not compile
	NoticeAwaiting  NoticeKind = "awaiting-approval" // a change waits for a signature
	NoticeConverged NoticeKind = "converged"         // a deployment runs its accepted revision and is healthy
	NoticeDegraded  NoticeKind = "degraded"          // a deployment is incomplete or unhealthy
	NoticeDrift     NoticeKind = "drift"             // a manual change to a container was corrected
	NoticeNodeDown  NoticeKind = "node-down"
	NoticeDrained   NoticeKind = "drained" // a node finished draining, or accepts replicas again
	// NoticeCertificate reports a certificate that cannot be obtained or expires soon.
	NoticeCertificate NoticeKind = "certificate"
	NoticeJobFailed   NoticeKind = "job-failed" // a scheduled job run failed
	NoticeBackup      NoticeKind = "backup"     // a backup failed, is overdue or could not be restored, or a volume was restored
	// NoticeUpgradeFailed reports a node that cannot run the jacod version set in cluster.yaml.
	NoticeUpgradeFailed NoticeKind = "upgrade-failed"
	// NoticeExpiring reports a signing key, a signer or a token that expires soon.
	NoticeExpiring NoticeKind = "expiring"
	// NoticeRepository reports that the cluster cannot fetch the fleet repository.
	NoticeRepository NoticeKind = "repository"
)

// NoticeKinds returns all kinds, sorted.
func NoticeKinds() []NoticeKind {
	return []NoticeKind{NoticeAwaiting, NoticeBackup, NoticeCertificate, NoticeConverged, NoticeDegraded, NoticeDrained,
		NoticeDrift, NoticeExpiring, NoticeJobFailed, NoticeNodeDown, NoticeRefused, NoticeRepository, NoticeUpgradeFailed}
}

const maxChannels = 16

var (
	channelName = regexp.MustCompile(`^[a-z0-9][a-z0-9-]*$`)
	secretName  = regexp.MustCompile(`^[a-z0-9][a-z0-9-]{0,62}$`)
	forgePath   = regexp.MustCompile(`^[A-Za-z0-9_.-]+(/[A-Za-z0-9_.-]+)+$`)
)

func readNotifications(v *value, name string, rep *report) *Notifications {
	n := &Notifications{}
	rep.fields(v, name, map[string]func(entry, string){
		"statuses": func(e entry, name string) { n.Statuses = readStatuses(e.value, name, rep) },
		"channels": func(e entry, name string) { n.Channels = readChannels(e.value, name, rep) },
	})
	return n
}

func readStatuses(v *value, name string, rep *report) *CommitStatuses {
	s := &CommitStatuses{}
	ok := rep.fields(v, name, map[string]func(entry, string){
		"forge": func(e entry, name string) {
			s.Forge = oneOf(rep, e.value, name, []Forge{GitHub, GitLab, Gitea, Forgejo})
		},
		"api":        func(e entry, name string) { s.API, _ = rep.text(e.value, name) },
		"repository": func(e entry, name string) { s.Repository = readForgePath(e.value, name, rep) },
		"token":      func(e entry, name string) { s.Token = readSecret(e.value, name, rep) },
		"link":       func(e entry, name string) { s.Link, _ = rep.text(e.value, name) },
		"insecure":   func(e entry, name string) { s.Insecure = rep.boolean(e.value, name) },
	})
	if !ok {
		return nil
	}
	rep.required(v, name, "forge", "repository", "token")
	if v.child("api") == nil {
		s.API = map[Forge]string{GitHub: "https://api.github.com", GitLab: "https://gitlab.com/api/v4"}[s.Forge]
		if s.API == "" && s.Forge != "" {
			rep.addf(v.line, join(name, "api"), "must be set for %s: the URL of its API, such as https://git.example.com/api/v1", s.Forge)
		}
	}
	s.API = strings.TrimSuffix(s.API, "/")
	rep.endpoint(v, name, "api", s.API, s.Insecure)
	rep.endpoint(v, name, "link", s.Link, true)
	if s.Forge != GitLab && strings.Count(s.Repository, "/") > 1 {
		rep.addf(v.child("repository").line, join(name, "repository"), "%s is not owner/name", quoted(s.Repository))
	}
	return s
}

func readChannels(v *value, name string, rep *report) []Channel {
	rep.expect(name, yamlschema.Of(yamlschema.Object))
	if v.shape != mapping {
		rep.addf(v.line, name, "must be a mapping of channel names")
		return nil
	}
	if len(v.entries) > maxChannels {
		rep.addf(v.line, name, "%d channels, more than the limit of %d", len(v.entries), maxChannels)
		return nil
	}
	var channels []Channel
	for _, e := range v.entries {
		here := join(name, e.key)
		if len(e.key) > MaxName || !channelName.MatchString(e.key) {
			rep.addf(e.line, here, "invalid channel name: use lower-case letters, digits and dashes")
			continue
		}
		channels = append(channels, readChannel(e, here, rep))
	}
	slices.SortFunc(channels, func(a, b Channel) int { return strings.Compare(a.Name, b.Name) })
	return channels
}

func readChannel(of entry, name string, rep *report) Channel {
	c := Channel{Name: of.key, Events: NoticeKinds()}
	ok := rep.fields(of.value, name, map[string]func(entry, string){
		"type": func(e entry, name string) {
			c.Type = oneOf(rep, e.value, name, []ChannelType{WebhookChannel, SlackChannel, HeartbeatChannel})
		},
		"url":        func(e entry, name string) { c.URL, _ = rep.text(e.value, name) },
		"url_secret": func(e entry, name string) { c.URLSecret = readSecret(e.value, name, rep) },
		"secret":     func(e entry, name string) { c.Secret = readSecret(e.value, name, rep) },
		"events":     func(e entry, name string) { c.Events = readKinds(e.value, name, rep) },
		"insecure":   func(e entry, name string) { c.Insecure = rep.boolean(e.value, name) },
	})
	if !ok {
		return c
	}
	rep.required(of.value, name, "type")
	if (of.value.child("url") == nil) == (of.value.child("url_secret") == nil) {
		rep.addf(of.value.line, name, "must have exactly one of url and url_secret")
	}
	switch signs := of.value.child("secret") != nil; {
	case c.Type == WebhookChannel && !signs:
		rep.addf(of.value.line, join(name, "secret"), "must be set, because webhook requests are signed with it")
	case c.Type == SlackChannel && signs:
		rep.addf(of.value.child("secret").line, join(name, "secret"), "not allowed for a Slack channel, which is authenticated by its URL")
	}
	if c.Type == HeartbeatChannel {
		c.Events = nil
		for _, key := range []string{"events", "secret"} {
			if at := of.value.child(key); at != nil {
				rep.addf(at.line, join(name, key), "not allowed for a heartbeat channel, which only requests its URL")
			}
		}
	}
	rep.endpoint(of.value, name, "url", c.URL, c.Insecure)
	return c
}

func readKinds(v *value, name string, rep *report) []NoticeKind {
	rep.expect(name, yamlschema.Of(yamlschema.Array))
	if v.shape != list || len(v.items) == 0 {
		rep.addf(v.line, name, "must be a non-empty list with values from %s", joinWords(NoticeKinds()))
		return nil
	}
	var kinds []NoticeKind
	for i, item := range v.items {
		kinds = append(kinds, oneOf(rep, item, fmt.Sprintf("%s[%d]", name, i), NoticeKinds()))
	}
	slices.Sort(kinds)
	return slices.Compact(kinds)
}

// IsEncrypted reports whether a secret in cluster.yaml is an armored age file. Otherwise the value
// is the name of a secret file on the nodes.
func IsEncrypted(secret string) bool {
	return strings.HasPrefix(strings.TrimSpace(secret), "-----BEGIN AGE ENCRYPTED FILE-----")
}

// maxEncrypted bounds the size of a value that readSecret accepts, in bytes.
const maxEncrypted = 16 << 10

// readSecret reads an encrypted secret or the name of a secret file. An invalid value may be the
// plaintext secret, so the error message does not quote the value.
func readSecret(v *value, name string, rep *report) string {
	rep.expect(name, yamlschema.Of(yamlschema.String))
	if v.shape == scalar && len(v.text) <= maxEncrypted && (IsEncrypted(v.text) || secretName.MatchString(v.text)) {
		if _, text := v.scalar.(string); text {
			return v.text
		}
	}
	rep.addf(v.line, name, "%s", `must be an armored age file (the output of jaco bootstrap secret cluster), `+
		"or a name from secret_files in jacod.yaml (lower-case letters, digits and dashes); "+
		"if you committed a plaintext secret, rotate it, because it stays in the git history")
	return ""
}

func readForgePath(v *value, name string, rep *report) string {
	text, ok := rep.text(v, name)
	if !ok {
		return ""
	}
	if !forgePath.MatchString(text) || slices.ContainsFunc(strings.Split(text, "/"), func(part string) bool { return part == "." || part == ".." }) {
		rep.addf(v.line, name, "%s is not owner/name", quoted(text))
		return ""
	}
	return text
}

// required reports a problem for each of the given keys that is missing from the mapping v.
func (r *report) required(v *value, name string, keys ...string) {
	r.expectRequired(name, keys...)
	for _, key := range keys {
		if v.child(key) == nil {
			r.addf(v.line, join(name, key), "must be set")
		}
	}
}

// endpoint validates the URL in the given field of the mapping v, if that field is set. The
// parameter text is the URL to check.
func (r *report) endpoint(v *value, name, key, text string, insecure bool) {
	at := v.child(key)
	if at == nil || text == "" {
		return
	}
	if err := CheckEndpoint(text, insecure); err != nil {
		r.addf(at.line, join(name, key), "%s", err)
	}
}

// CheckEndpoint returns an error unless text is a URL that is safe to send data to. The URL must
// not contain credentials or a fragment. Plain http is allowed only for a loopback host, or if the
// parameter insecure is true. The error does not quote the URL, which may be a secret.
func CheckEndpoint(text string, insecure bool) error {
	u, err := url.Parse(text)
	switch {
	case err != nil || u.Host == "" || u.Hostname() == "" || u.Scheme != "https" && u.Scheme != "http":
		return errors.New("must be a URL such as https://host/path")
	case u.User != nil:
		return errors.New("must not contain a user name or password")
	case u.Fragment != "":
		return errors.New("must not end in a #fragment")
	case u.Scheme == "http" && !insecure && !loopback(u.Hostname()):
		return errors.New("must be https, because http is not encrypted; set insecure: true to allow http")
	}
	return nil
}

// loopback reports whether a host is this machine.
func loopback(host string) bool {
	address, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && address.IsLoopback()
}

// oneOf reads a string that must equal one of the given words.
func oneOf[T ~string](rep *report, v *value, name string, words []T) T {
	rep.expect(name, yamlschema.Words(words...))
	text, ok := rep.text(v, name)
	if ok && !slices.Contains(words, T(text)) {
		rep.addf(v.line, name, "%s is not one of %s", quoted(text), joinWords(words))
		return ""
	}
	return T(text)
}

func joinWords[T ~string](words []T) string {
	texts := make([]string, len(words))
	for i, w := range words {
		texts[i] = string(w)
	}
	return strings.Join(texts, ", ")
}
