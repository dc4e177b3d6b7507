package ingress

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/crypto/bcrypt"

	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/desired"
)

// passwordStore holds htpasswd files by digest, and the edge's cache of those files.
type passwordStore struct {
	files map[string]string
	gate  chan struct{} // if not nil, Open waits until it is closed

	mu     sync.Mutex
	cached map[string][]byte
}

func (s *passwordStore) install(o *Options) {
	o.Passwords = &PasswordSource{Cache: s, Open: func(_ context.Context, f edgestate.PasswordFile) ([]byte, error) {
		if s.gate != nil {
			<-s.gate
		}
		if text, found := s.files[f.Digest]; found {
			return []byte(text), nil
		}
		return nil, errors.New("cannot decrypt")
	}}
}

func (s *passwordStore) Load(key string) ([]byte, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	data, found := s.cached[key]
	return data, found
}

func (s *passwordStore) Keep(key string, data []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cached == nil {
		s.cached = map[string][]byte{}
	}
	s.cached[key] = data
}

func (s *passwordStore) Retain(keys map[string]bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.cached, func(key string, _ []byte) bool { return !keys[key] })
}

// passwordLine returns a line of an htpasswd file.
func passwordLine(t testing.TB, name, password string) string {
	t.Helper()
	hash, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	return name + ":" + string(hash) + "\n"
}

// basicConfig returns a Config whose only route uses the htpasswd file with the given digest.
func basicConfig(web Backend, digest string) Config {
	r := plain("a.example", "/", web)
	r.Auth = &desired.RouteAuth{Basic: "users"}
	return Config{Routes: []Route{r}, PasswordFiles: []edgestate.PasswordFile{{Deployment: "shop", Secret: "users", Digest: digest}}}
}

func withPassword(name, password string) func(*http.Request) {
	return func(r *http.Request) { r.SetBasicAuth(name, password) }
}

// showHeaders returns a handler that responds with the values of the given request headers.
func showHeaders(names ...string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for _, name := range names {
			fmt.Fprintf(w, "%v", r.Header[name])
		}
	})
}

func TestBasicAuth(t *testing.T) {
	store := &passwordStore{files: map[string]string{"1": passwordLine(t, "ada", "pä:ss") + passwordLine(t, "bob", "other")}}
	w := start(t, store.install)
	w.set(basicConfig(replica(t, "web", showHeaders("Remote-User", "Authorization")), "1"))
	if got := w.get("a.example", "/"); got.status != 401 || got.header.Get("Www-Authenticate") != `Basic realm="a.example/", charset="UTF-8"` {
		t.Errorf("without a password: %+v", got)
	}
	for range 2 { // the second round uses the cache
		if got := w.get("a.example", "/", withPassword("ada", "pä:ss")); got.status != 200 || got.body != "[ada][]" {
			t.Errorf("with the password: %+v", got)
		}
		// An unknown name is checked against the hash of ada or bob.
		for _, wrong := range [][2]string{{"ada", "other"}, {"ada", ""}, {"Ada", "pä:ss"}, {"eve", "pä:ss"}, {"eve", "other"}, {"", "other"}, {"adap", "ä:ss"}} {
			if got := w.get("a.example", "/", withPassword(wrong[0], wrong[1])); got.status != 401 {
				t.Errorf("%q: status %d, want 401", wrong, got.status)
			}
		}
	}
}

func TestPasswordFileChanges(t *testing.T) {
	store := &passwordStore{files: map[string]string{"1": passwordLine(t, "ada", "old"), "2": passwordLine(t, "ada", "new"), "invalid": "ada:plaintext"}}
	w := start(t, store.install)
	web := replica(t, "web", identify("web"))
	for _, step := range []struct {
		digest   string
		old, new int
		problem  string
	}{
		{"1", 200, 401, ""},
		{"2", 401, 200, ""},
		{"invalid", 503, 503, "line 1: the password is not hashed with bcrypt; create the line with htpasswd -nB NAME"},
		{"missing", 503, 503, "cannot decrypt"},
		{"2", 401, 200, ""},
	} {
		w.set(basicConfig(web, step.digest))
		for password, want := range map[string]int{"old": step.old, "new": step.new} {
			if got := w.get("a.example", "/", withPassword("ada", password)); got.status != want {
				t.Errorf("file %s, password %s: status %d, want %d", step.digest, password, got.status, want)
			}
		}
		eventually(t, "the status of file "+step.digest, func() bool {
			problems := w.server.Status().PasswordProblems
			return step.problem == "" && len(problems) == 0 || len(problems) == 1 && problems[0].Reason == step.problem
		})
	}
	if _, found := store.Load("shop/users/1"); found {
		t.Error("a replaced file is still cached")
	}
	w.end()
	store.files = nil // as if jacod were stopped
	w = start(t, store.install)
	w.set(basicConfig(web, "2"))
	if got := w.get("a.example", "/", withPassword("ada", "new")); got.status != 200 {
		t.Errorf("with only the cached file: status %d", got.status)
	}
}

// A request that arrives while a changed file is being fetched waits for the file.
func TestRequestWaitsForPasswordFile(t *testing.T) {
	store := &passwordStore{files: map[string]string{"1": passwordLine(t, "ada", "secret")}, gate: make(chan struct{})}
	w := start(t, store.install)
	w.set(basicConfig(replica(t, "web", identify("web")), "1"))
	var opening sync.WaitGroup
	defer opening.Wait()
	opening.Go(func() {
		for w.server.limits.requests.count() == 0 && wait.Sleep(t.Context(), time.Millisecond) {
			continue
		}
		close(store.gate)
	})
	if got := w.get("a.example", "/", withPassword("ada", "secret")); got.status != 200 {
		t.Errorf("status %d, want 200", got.status)
	}
}

// While all workers are busy, a logged-in client is served, and no other client can test a password.
func TestBusyWorkersAffectOnlyNewLogins(t *testing.T) {
	users, err := parseHtpasswd([]byte(passwordLine(t, "ada", "secret")))
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		a, checker := &basicAuth{throttle: newPasswordThrottle(1), timeout: time.Second}, newPasswordChecker(users)
		ada := basicCredentials{netip.MustParseAddr("192.0.2.1"), "ada", "secret"}
		if got := a.check(t.Context(), checker, ada); got != passwordCorrect {
			t.Fatalf("first login: %v", got)
		}
		a.throttle.workers <- struct{}{}
		for c, want := range map[basicCredentials]passwordResult{
			ada: passwordCorrect, {ada.client, "ada", "guess"}: passwordUnchecked, {ada.client.Next(), "ada", "secret"}: passwordUnchecked,
		} {
			if got := a.check(t.Context(), checker, c); got != want {
				t.Errorf("%v: got %v, want %v", c, got, want)
			}
		}
	})
}

func TestPasswordThrottle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const checkTime, flood = 100 * time.Millisecond, 50
		throttle, begin := newPasswordThrottle(1), time.Now()
		check := func(client string) {
			throttle.withTurn(t.Context(), netip.MustParseAddr(client), func() {
				throttle.withWorker(t.Context(), func() { wait.Sleep(t.Context(), checkTime) })
			})
		}
		var flooding sync.WaitGroup
		for range flood {
			flooding.Go(func() { check("192.0.2.1") })
		}
		synctest.Wait()
		check("192.0.2.2")
		if took := time.Since(begin); took > 5*checkTime {
			t.Errorf("another client waited for %s", took)
		}
		flooding.Wait()
		if took := time.Since(begin); took < 2*flood*checkTime {
			t.Errorf("the checks used more than half of %s", took)
		}
		if len(throttle.clients) > 0 {
			t.Errorf("%d queues are left", len(throttle.clients))
		}
	})
}

// sampleHash has the form of a bcrypt hash, without the version and cost.
var sampleHash = "$" + strings.Repeat("a", 53)

func TestParseHtpasswd(t *testing.T) {
	var many strings.Builder
	for i := range maxUsers + 1 {
		fmt.Fprintf(&many, "user%d:$2y$05%s\n", i, sampleHash)
	}
	for text, want := range map[string]string{
		"\ufeff# staff\r\nada:$2y$05" + sampleHash + "\r\n\nbob:$2b$14" + sampleHash: "",
		"\n# none\n":                    "the file has no users",
		"ada":                           "line 1: expected NAME:HASH",
		":$2y$05" + sampleHash:          "line 1: expected NAME:HASH",
		"ada :$2y$05" + sampleHash:      "line 1: expected NAME:HASH",
		"\nada:$apr1$salt$hash":         "line 2: the password is not hashed with bcrypt",
		"ada:$2y$03" + sampleHash:       "line 1: the password is not hashed with bcrypt",
		"ada:$2y$05$!" + sampleHash[2:]: "line 1: the password is not hashed with bcrypt",
		"ada:$2y$15" + sampleHash:       "line 1: the bcrypt cost is above the limit of 14",
		many.String():                   "line 1001: more than the limit of 1000 users",
		strings.Repeat("ada:$2y$05"+sampleHash+"\n", 2): "line 2: duplicate user name",
	} {
		_, err := parseHtpasswd([]byte(text))
		if got := errorText(err); !strings.HasPrefix(got, want) || (got == "") != (want == "") || strings.Contains(got, "ada") {
			t.Errorf("%.40q: got %q, want %q", text, got, want)
		}
	}
}

// Unknown names take the times that known names take, and each name always takes the same time.
func TestUnknownNamesHaveTheCostsOfUsers(t *testing.T) {
	users, err := parseHtpasswd([]byte("ada:$2y$05" + sampleHash + "\nbob:$2y$12" + sampleHash))
	if err != nil {
		t.Fatal(err)
	}
	costs := map[int]int{}
	for i := range 200 {
		hash, known := users.hashFor(fmt.Sprint(i))
		again, _ := users.hashFor(fmt.Sprint(i))
		cost, err := bcrypt.Cost(hash)
		if known || err != nil || string(hash) != string(again) {
			t.Fatalf("name %d: known = %v, hashes %s and %s, %v", i, known, hash, again, err)
		}
		costs[cost]++
	}
	if costs[5] < 70 || costs[12] < 70 {
		t.Errorf("names by cost: %v", costs)
	}
}

func TestInvalidLineLocksOutOnlyItsUser(t *testing.T) {
	lines := []string{passwordLine(t, "ada", "secret"), "bob:$apr1$salt$hash", passwordLine(t, "eve", "old"), "eve:new"}
	users, err := parseHtpasswd([]byte(strings.Join(lines, "\n")))
	if users == nil || !strings.Contains(errorText(err), "not hashed with bcrypt") {
		t.Fatalf("users %v, error %v", users, err)
	}
	if !users.verify("ada", "secret") || users.verify("eve", "old") {
		t.Errorf("ada can log in: %t; eve can log in with her replaced password: %t", users.verify("ada", "secret"), users.verify("eve", "old"))
	}
}

func FuzzHtpasswd(f *testing.F) {
	for _, seed := range []string{"", "ada:$2y$05" + sampleHash, "# a\r\n:\n", "ada:$2"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		users, _ := parseHtpasswd(data)
		if users == nil {
			return
		}
		for name := range users.index {
			if got := (user{id: name}).identity().Get(headerUser); got != name || name == "" {
				t.Errorf("user %q has the identity %q", name, got)
			}
		}
	})
}
