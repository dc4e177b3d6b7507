package ingress

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
)

// headerSet holds the values of headers, by lower-case name.
type headerSet map[string][]string

func headerSetOf(fields []field) headerSet {
	set := headerSet{}
	for _, f := range fields {
		name := strings.ToLower(f.name)
		set[name] = append(set[name], f.value)
	}
	return set
}

// remove deletes the headers with the given names.
func (s headerSet) remove(names []string) {
	for _, name := range names {
		delete(s, strings.ToLower(name))
	}
}

// removeSpellings deletes the headers that match the given patterns, with any punctuation.
func (s headerSet) removeSpellings(patterns []string) {
	maps.DeleteFunc(s, func(name string, _ []string) bool {
		return slices.ContainsFunc(patterns, func(pattern string) bool {
			matches, _ := path.Match(strings.ReplaceAll(strings.ToLower(pattern), "-", "[^a-z0-9]"), name)
			return matches
		})
	})
}

// comparison holds the headers of one request as the service received them directly and through the
// ingress.
type comparison struct {
	direct, proxied headerSet
	version         int
	scheme, host    string
	stripped        string
}

// permittedDifferences has one entry for each row of the table in docs/reference/http-rules.md. Each function
// changes a comparison so that the permitted difference disappears.
var permittedDifferences = []struct {
	headers []string
	apply   func(c *comparison, headers []string)
}{
	{[]string{"Connection"}, func(c *comparison, headers []string) {
		c.direct.remove(strings.Split(strings.Join(c.direct["connection"], ", "), ", "))
		c.direct.remove(headers)
		if slices.Equal(c.proxied["connection"], []string{"close"}) {
			c.proxied.remove(headers)
		}
	}},
	{forwardingHeaders, func(c *comparison, headers []string) { c.direct.removeSpellings(headers) }},
	{[]string{"X-Forwarded-For", "X-Forwarded-Proto", "X-Forwarded-Host"}, func(c *comparison, _ []string) {
		maps.Copy(c.direct, headerSet{"x-forwarded-for": {"127.0.0.1"}, "x-forwarded-proto": {c.scheme}, "x-forwarded-host": {c.host}})
	}},
	{[]string{"X-Forwarded-Prefix"}, func(c *comparison, _ []string) {
		if c.stripped != "" {
			c.direct["x-forwarded-prefix"] = []string{c.stripped}
		}
	}},
	{[]string{"Keep-Alive", "Proxy-Connection", "Proxy-Authenticate", "Proxy-Authorization", "Alt-Svc"}, func(c *comparison, headers []string) {
		c.direct.remove(headers)
	}},
	{[]string{"Upgrade"}, func(c *comparison, headers []string) { c.direct.remove(headers) }}, // only upgrades to HTTP/2 are generated
	{[]string{"TE"}, func(c *comparison, headers []string) {
		trailers := strings.Contains(strings.Join(c.direct["te"], ","), "trailers")
		if c.direct.remove(headers); trailers {
			c.direct["te"] = []string{"trailers"}
		}
	}},
	{framingHeaders, func(c *comparison, headers []string) {
		c.direct.removeSpellings(headers)
		c.proxied.remove(headers)
	}},
	{[]string{"Trailer"}, func(c *comparison, _ []string) {
		for _, set := range []headerSet{c.direct, c.proxied} {
			if names := set["trailer"]; names != nil {
				set["trailer"] = slices.Sorted(strings.SplitSeq(strings.ToLower(strings.Join(names, ",")), ","))
			}
		}
	}},
	{[]string{"Cookie"}, func(c *comparison, _ []string) {
		for _, set := range []headerSet{c.direct, c.proxied} {
			if c.version == 2 && set["cookie"] != nil {
				set["cookie"] = []string{strings.Join(set["cookie"], "; ")}
			}
		}
	}},
	{[]string{"Expect"}, func(c *comparison, headers []string) {
		if c.version == 2 {
			c.direct.remove(headers)
		}
	}},
	{[]string{"Cache-Control"}, func(c *comparison, _ []string) {
		if c.version == 1 && slices.Index(c.direct["pragma"], "no-cache") == 0 && c.direct["cache-control"] == nil {
			c.direct["cache-control"] = []string{"no-cache"}
		}
	}},
}

// The tables in docs/reference/http-rules.md have exactly the rows of permittedDifferences and
// permittedResponseDifferences.
func TestPermittedDifferencesAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../docs/reference/http-rules.md")
	if err != nil {
		t.Fatal(err)
	}
	rows := map[string][]string{}
	for _, d := range permittedDifferences {
		rows["Header"] = append(rows["Header"], "`"+strings.Join(d.headers, "`, `")+"`")
	}
	for _, d := range permittedResponseDifferences {
		rows["Response header"] = append(rows["Response header"], "`"+strings.Join(d.headers, "`, `")+"`")
	}
	for title, permitted := range rows {
		_, table, _ := strings.Cut(string(page), "| "+title+" | Difference |\n|---|---|\n")
		table, _, _ = strings.Cut(table, "\n\n")
		var documented []string
		for row := range strings.Lines(table) {
			documented = append(documented, strings.TrimSpace(strings.Split(row, "|")[1]))
		}
		if !slices.Equal(documented, permitted) {
			t.Errorf("docs/reference/http-rules.md has the rows:\n%s\nwant:\n%s", strings.Join(documented, "\n"), strings.Join(permitted, "\n"))
		}
	}
}

// requestGenerator generates unusual but valid requests.
type requestGenerator struct{ *rand.Rand }

func (g requestGenerator) oneOf(choices ...string) string { return choices[g.IntN(len(choices))] }

// join concatenates up to limit of the choices.
func (g requestGenerator) join(limit int, choices ...string) (text string) {
	for range g.IntN(limit + 1) {
		text += g.oneOf(choices...)
	}
	return text
}

// target returns a path and a query. If parents is false, the path cannot leave its directory.
func (g requestGenerator) target(parents bool) string {
	pieces := []string{
		"/", "/", "/", "//", "/./", "a", "Admin", "x.y", "%2F", "%2f", "%5C", `\`, "%20", "%25", "%252F", "%00", "%0d%0a", "%61", "%7E", "%C3%A9", "%ff", "%3F", "%23",
		";", ";v=1", "+", ":", "@", "=", "&", "*", "~", ",", "'", "(", "[", "]", "{a}", "{http.request.host}", "|", "^", `"`, "<", "`", "#", "é", "日本", "\xff",
	}
	if parents {
		pieces = append(pieces, "/../", "..", "/%2e%2e/", "/..;/", "%252e%252e")
	}
	target := "/" + g.join(7, pieces...)
	if g.IntN(2) == 0 {
		target += "?" + g.join(6, "a=1", "a=2", "b", "&", "&&", "=", ";", "?", "+", "%20", "%", "%zz", "%2F", "/../", "[]", "{x}", "|", `"`, "#", "é", "\xff")
	}
	return target
}

func (g requestGenerator) headers(version int) (fields []field) {
	for range g.IntN(8) {
		name := g.oneOf(
			"api_key", "api-key", "API.KEY", "x-amz-meta-owner_id", "a_b.c", "_", ".", "x!#$%&'*+^`|~", "Accept", "Accept-Encoding", "Authorization",
			"Range", "Referer", "Via", "Idempotency-Key", "X-Idempotency-Key", "Cache-Control", "Incremental", "Sec-WebSocket-Key", "X-Forwarder", "Forwarded-By-Me",
			"Proxy-Authorization", "Proxy-Authenticate", "Alt-Svc", "Content_Length", "Transfer.Encoding", "Content_Type",
			"Forwarded", "X-Forwarded-For", "X_Forwarded_For", "x-forwarded_proto", "X-Forwarded-Host", "X-Forwarded-Prefix", "X.Forwarded.Port", "X-Real-IP", "X.Real.IP", "true_client_ip",
		)
		fields = append(fields, field{name, strings.Trim(g.join(4, "a", "B", " ", "  ", "\t", ",", ";", `"`, "%41", "{env.HOME}", "é", "\xff", strings.Repeat("long", 100)), " \t")})
	}
	special := [][]field{{{"Pragma", "no-cache"}}, {{"Cookie", "a=1; b=2"}}, {{"Cookie", "c=3"}}, {{"TE", "trailers"}}}
	if version == 1 {
		special = append(special,
			[]field{{"Connection", "keep-alive, Private"}, {"Keep-Alive", "timeout=5"}, {"Private", "1"}}, []field{{"Proxy-Connection", "close"}},
			[]field{{"Connection", "Upgrade"}, {"Upgrade", "h2c"}}, []field{{"Connection", "X-Forwarded-For, X-Forwarded-Prefix"}}, []field{{"TE", "gzip"}})
	}
	for _, group := range special {
		if g.IntN(8) == 0 {
			fields = append(fields, group...)
		}
	}
	return fields
}

func (g requestGenerator) request(version int, parents bool) *wireRequest {
	r := &wireRequest{
		method: g.oneOf("GET", "GET", "HEAD", "POST", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "PROPFIND", "get"),
		target: g.target(parents), headers: g.headers(version),
	}
	kind := g.oneOf("", "text/plain", "application/x-www-form-urlencoded", "application/grpc-web+proto", "application/grpc")
	if kind != "" {
		r.headers = append(r.headers, field{"Content-Type", kind})
	}
	if kind == "application/grpc" {
		r.headers = append(r.headers, field{"User-Agent", "grpc"})
	} else {
		for range g.IntN(3) {
			r.headers = append(r.headers, field{"User-Agent", g.oneOf("", "curl/8", "a b")})
		}
	}
	if r.method == "HEAD" || g.IntN(2) == 0 {
		return r
	}
	r.body = make([]byte, []int{0, 1, 100, 5000, 60_000}[g.IntN(5)])
	for i := range r.body {
		r.body[i] = byte(g.Uint32())
	}
	if r.chunked = g.IntN(2) == 0; r.chunked && len(r.body) > 0 && g.IntN(3) == 0 {
		r.trailers = []field{{"Checksum", "abc"}, {"row_count", "3"}}
	}
	if g.IntN(8) == 0 {
		r.headers = append(r.headers, field{"Expect", "100-continue"})
	}
	return r
}

// The service receives the same requests directly and through the ingress, apart from
// permittedDifferences.
func TestTransparency(t *testing.T) {
	const requests = 1000
	w := start(t, nil)
	received := make(chan *wireRequest, 8)
	services := map[string]Backend{"http": recorder(t, nil, received), "https": recorder(t, w.serviceTLS(), received)}
	var config Config
	for _, scheme := range []string{"http", "https"} { // of the client
		for serviceScheme, service := range services {
			domain := scheme + "-" + serviceScheme + ".example"
			root, stripped := plain(domain, "/", service), plain("strip-"+domain, "/api/v1", service)
			if scheme == "https" {
				root, stripped = encrypted(domain, service), encrypted(stripped.Domain, service)
				config.Certificates = append(config.Certificates, w.certificate(domain), w.certificate(stripped.Domain))
			}
			other := root
			other.Path, stripped.Path, stripped.StripPath = "/a", "/api/v1", true
			config.Routes = append(config.Routes, root, other, stripped)
		}
	}
	w.set(config)
	observe := func(seed int, r *wireRequest, address string, version int, settings *tls.Config) *wireRequest {
		if status, err := r.send(address, version, settings); err != nil || status != http.StatusOK || len(received) != 1 {
			t.Fatalf("seed %d: HTTP/%d %s %q with %q to %s: status %d, %v; the service received %d requests",
				seed, version, r.method, r.target, r.headers, address, status, err, len(received))
		}
		return <-received
	}
	failures := 0
	for seed := range requests {
		g := requestGenerator{rand.New(rand.NewPCG(uint64(seed), 0))}
		c := comparison{version: 1 + seed%2, scheme: g.oneOf("http", "https"), stripped: g.oneOf("", "", "/api/v1")}
		serviceScheme := g.oneOf("http", "http", "https")
		domain := c.scheme + "-" + serviceScheme + ".example"
		if c.stripped != "" {
			domain = "strip-" + domain
		}
		r := g.request(c.version, c.stripped == "")
		c.host = g.oneOf(domain, domain, strings.ToUpper(domain), domain+":8443")
		r.host = c.host
		settings := map[string]*tls.Config{"https": {ServerName: domain, InsecureSkipVerify: true}}
		direct := observe(seed, r, services[serviceScheme].Address.String(), c.version, settings[serviceScheme])
		r.target, r.scheme = c.stripped+r.target, c.scheme
		proxied := observe(seed, r, map[string]string{"http": w.http, "https": w.https}[c.scheme], c.version, settings[c.scheme])

		c.direct, c.proxied = headerSetOf(direct.headers), headerSetOf(proxied.headers)
		for _, d := range permittedDifferences {
			d.apply(&c, d.headers)
		}
		describe := func(r *wireRequest, headers headerSet) string {
			return fmt.Sprintf("%s %q, host %s, headers %q, %d bytes, trailers %q", r.method, r.target, r.host, headers, len(r.body), headerSetOf(r.trailers))
		}
		if want, got := describe(direct, c.direct), describe(proxied, c.proxied); got != want || !bytes.Equal(direct.body, proxied.body) {
			if failures++; failures <= 5 {
				t.Errorf("seed %d, HTTP/%d:\ndirect:  %s\nproxied: %s", seed, c.version, want, got)
			}
		}
	}
	if failures > 0 {
		t.Errorf("%d of %d requests differ", failures, requests)
	}
}
