package notify

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// channelSender posts notifications to one channel.
type channelSender struct {
	channel desired.Channel
	client  *client
	now     func() time.Time
}

var _ sender = (*channelSender)(nil)

// send implements sender.
func (s *channelSender) send(ctx context.Context, m message) error {
	c, err := s.client.channelRequest(ctx, &s.channel)
	if err != nil {
		return err
	}
	if s.channel.Type == desired.SlackChannel {
		if c.body, err = encode(map[string]string{"text": slackText(m)}); err != nil {
			return err
		}
		return s.client.post(ctx, c)
	}
	secret, err := s.client.secret(ctx, s.channel.Secret)
	if err != nil {
		return err
	}
	if c.body, err = encode(newPayload(m)); err != nil {
		return err
	}
	if c.header, err = signedHeader(secret, m.id, s.now(), c.body); err != nil {
		return fmt.Errorf("%s: %w", secretLabel(s.channel.Secret), err)
	}
	c.secrets = append(c.secrets, secret)
	return s.client.post(ctx, c)
}

// channelRequest returns a request to a channel's URL, without a body.
func (c *client) channelRequest(ctx context.Context, channel *desired.Channel) (request, error) {
	r := request{address: channel.URL, insecure: channel.Insecure, header: http.Header{}}
	if channel.URLSecret == "" {
		return r, nil
	}
	address, err := c.secret(ctx, channel.URLSecret)
	r.address = address
	r.secrets = []string{address}
	return r, err
}

// payload is the JSON body of a webhook request. Receivers depend on its fields, so add fields but
// never rename them.
type payload struct {
	Type      string      `json:"type"` // "jaco." followed by the notice kind
	Timestamp time.Time   `json:"timestamp"`
	Data      payloadData `json:"data"`
}

type payloadData struct {
	ClusterID   string `json:"cluster_id"`
	Cluster     string `json:"cluster"`
	Deployment  string `json:"deployment,omitempty"`
	Environment string `json:"environment,omitempty"`
	Node        string `json:"node,omitempty"`
	Revision    string `json:"revision,omitempty"`
	Message     string `json:"message"`
	Command     string `json:"command,omitempty"`
}

func newPayload(m message) payload {
	n := m.notice
	_, environment := signing.SplitUnitName(m.info.environments, n.Deployment)
	return payload{"jaco." + string(n.Kind), m.at.UTC(), payloadData{
		ClusterID: m.info.id, Cluster: m.info.name, Deployment: n.Deployment, Environment: environment,
		Node: n.Node, Revision: n.Revision, Message: n.message(), Command: n.Command,
	}}
}

// signedHeader returns the headers that sign body according to Standard Webhooks 1.0
// (https://github.com/standard-webhooks/standard-webhooks/blob/main/spec/standard-webhooks.md). The
// secret is base64, with an optional whsec_ prefix.
func signedHeader(secret, id string, at time.Time, body []byte) (http.Header, error) {
	key, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(secret, "whsec_"))
	const least = 24
	if err != nil || len(key) < least {
		return nil, fmt.Errorf("invalid webhook secret: expected whsec_ followed by at least %d bytes in base64; generate one with: echo whsec_$(openssl rand -base64 32)", least)
	}
	timestamp := strconv.FormatInt(at.Unix(), 10)
	mac := hmac.New(sha256.New, key)
	fmt.Fprintf(mac, "%s.%s.", id, timestamp)
	mac.Write(body)
	header := http.Header{}
	header.Set("Webhook-Id", id)
	header.Set("Webhook-Timestamp", timestamp)
	header.Set("Webhook-Signature", "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)))
	return header, nil
}

// maxSlackText is well below the message size limit of Slack and compatible services.
const maxSlackText = 3000

// slackText formats a notification as a chat message. If the notification suggests a command, the
// command follows in a code block.
func slackText(m message) string {
	escape := strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;").Replace
	text := fmt.Sprintf("*%s* [%s] %s", m.notice.Kind, escape(m.info.qualifiedName()),
		escape(truncate(m.notice.message(), maxSlackText/2)))
	if command := truncate(strings.ReplaceAll(m.notice.Command, "```", ""), maxSlackText/4); command != "" {
		text += "\n```" + escape(command) + "```"
	}
	return text
}
