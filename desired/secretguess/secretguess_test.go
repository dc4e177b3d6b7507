package secretguess

import (
	"strings"
	"testing"
)

func TestRate(t *testing.T) {
	for want, variables := range map[Rating][]string{
		Ordinary: {"TZ=Europe/Berlin", "DOMAINNAME_1=example.com", "MAXMEMORY=256mb", "USE_TOKEN=true", "RUN_USER=1000:1000", "APP_TAG=0123456789abcdef0123"},
		Unknown:  {"MAGIC=abc", "BYPASS=all", "KEY_FILE=/etc/key", "CONTACT=mailto:me@example.com", "IMAGE=app:1@sha256:abc", "HOST=a\nb", "URL=https://a.example/docs"},
		Possible: {"MAGIC=0123456789abcdefEXAMPLE", "USERS=me:$2y$05$abc", "ALERT_URL=https://chat.example.com/hooks/0123456789abcdefEXAMPLE"},
		Likely:   {"DB_PASSWORD=abc", "DBPASS=abc", "APITOKEN=abc", "NEO4J_AUTH=neo4j/abc", "ERLANG_COOKIE=abc", "SMTP_HOST=me:abc@mail"},
		Certain:  {"HOST=pg://me:abc@db", "NAME=-----BEGIN OPENSSH PRIVATE KEY-----"},
	} {
		for _, variable := range variables {
			name, value, _ := strings.Cut(variable, "=")
			if got := Rate(name, value); got != want {
				t.Errorf("%q: got %d, want %d", variable, got, want)
			}
		}
	}
}

func TestHideKeepsReferences(t *testing.T) {
	for _, test := range [][3]string{
		{"DB_PASSWORD", "${DB}", "${DB}"},
		{"DB_PW", "a${DB}", Hidden},
		{"", "run --requirepass ${DB} --token abc", "run --requirepass ${DB} --token " + Hidden},
		{"", "pg://me:${DB}@db pg://me:a${DB}@db", "pg://me:${DB}@db pg://me:" + Hidden + "@db"},
	} {
		if got := Hide(test[0], test[1]); got != test[2] {
			t.Errorf("%s=%s: got %q, want %q", test[0], test[1], got, test[2])
		}
	}
}
