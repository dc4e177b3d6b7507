package secretguess

import (
	"regexp"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig/cost"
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

func TestLongSecrets(t *testing.T) {
	const secret = "hunter2"
	padding := strings.Repeat("word ", maxValue)
	longSecret := strings.Repeat(secret, maxValue)
	for _, test := range []struct {
		about, name, value string
		want               Rating
	}{
		{"a secret name", "DB_PASSWORD", longSecret, Likely},
		{"a long name", strings.Repeat("A", maxName) + "_PASSWORD", secret, Likely},
		{"a long password in a URL", "URL", "pg://me:" + longSecret + "@db", Certain},
		{"a long password in a login", "SMTP", "me:" + longSecret + "@mail", Likely},
		{"a URL at the end", "OPTIONS", padding + "pg://me:" + secret + "@db", Certain},
		{"a private key at the end", "OPTIONS", padding + "-----BEGIN RSA PRIVATE KEY-----\n" + secret, Certain},
		{"a long random text", "MAGIC", longSecret, Possible},
		{"a webhook at the end", "OPTIONS", padding + "https://chat.example.com/hooks/0123456789" + secret, Possible},
	} {
		if got := Rate(test.name, test.value); got != test.want {
			t.Errorf("%s: rating %d, want %d", test.about, got, test.want)
		}
		if got := IsLikely(test.name, test.value); got != (test.want >= Likely) {
			t.Errorf("%s: IsLikely returns %t for the rating %d", test.about, got, test.want)
		}
		if strings.Contains(Hide(test.name, test.value), secret) {
			t.Errorf("%s: the secret is not hidden", test.about)
		}
	}
}

// TestHideAtTheLimit moves each kind of secret across the end of the checked part of a value.
func TestHideAtTheLimit(t *testing.T) {
	for _, text := range []string{"pg://me:QQQQ@db", "me:QQQQ@tcp(db)/shop", "--password QQQQ", "Authorization: Bearer QQQQ"} {
		for inside := range len(text) + 2 {
			got := Hide("", "run"+strings.Repeat(" ", maxValue-len("run")-inside)+text+" --verbose")
			if !strings.HasPrefix(got, "run ") || strings.Contains(got, "Q") {
				t.Errorf("%q with %d bytes before the limit: got %q", text, inside, strings.Fields(got))
			}
		}
	}
}

// TestCost gives each function the values that are the most expensive for its patterns. The budget is a small part of
// the time that one pattern needs for such a value.
func TestCost(t *testing.T) {
	const size, budget = 2 << 20, 10
	for _, part := range []string{"x", "1", "://", "://a:b", "a:key=x,", "-----BEGIN ", "--password", "@"} {
		text := strings.Repeat(part, size/len(part))
		for about, job := range map[string]func(){
			"Rate of a value":  func() { Rate("APP_COOKIE_NAME", text) },
			"Rate of a name":   func() { Rate(text, "true") },
			"Hide of a value":  func() { Hide("", text) },
			"Hide of words":    func() { Hide("", text[:maxValue-1]+" "+text) },
			"Hide of a name":   func() { Hide(text, "x") },
			"PrecedesPassword": func() { PrecedesPassword(text) },
		} {
			if got := cost.Of(job); got > budget {
				t.Errorf("%s that repeats %q costs %.0f reference jobs, want at most %d", about, part, got, budget)
			}
		}
	}
}

// FuzzCredentials compares the scanners with the regular expressions that define them.
func FuzzCredentials(f *testing.F) {
	credential := regexp.MustCompile(`://[^\s/:@]*:[^\s/@]+@|-----BEGIN [A-Z ]*PRIVATE KEY`)
	login := regexp.MustCompile(`^[\w.-]+:[^\s/@]+@`)
	for _, seed := range []string{
		"pg://me:abc@db", "redis://:a:b@db", "pg://me:@db", "a://b://c:d@e", "https://a.example/b:c@d", "pg://me:a b@db",
		"me:abc@mail", ":abc@mail", "m+e:abc@mail", "me@mail:25", "-----BEGIN -----BEGIN EC PRIVATE KEY", "-----BEGIN x PRIVATE KEY",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, value string) {
		if got := hasCredential(value); got != credential.MatchString(value) {
			t.Errorf("hasCredential(%q) = %t", value, got)
		}
		if got := startsWithLogin(value); got != login.MatchString(value) {
			t.Errorf("startsWithLogin(%q) = %t", value, got)
		}
	})
}
