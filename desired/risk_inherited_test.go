package desired

import (
	"strconv"
	"strings"
	"testing"
)

func TestGuessOfInheritedValues(t *testing.T) {
	for assignment, isRefused := range map[string]bool{
		"ORDERS_URL=http://192.0.2.1:8099/live":     true,
		"HOOK=https://user@hooks.example.com/a":     true,
		"SMTP_HOST=mail":                            true,
		"S3_BUCKET=uploads":                         true,
		"RELAY=mail.example.com:25":                 true,
		"UPSTREAM=192.0.2.1":                        true,
		"BROKERS=web:9092,kafka:9092":               true,
		"CONNECTION=Server=sql;Database=shop":       true,
		"MYSQL=app:pw@tcp(db.example.com:3306)/app": true,
		"STRIPE_KEY=sk_live_1":                      true,
		"API_URL=http://web:80/api":                 false,
		"API_URL=http://web.shop":                   false,
		"DB_HOST=WEB":                               false,
		"HOST=0.0.0.0":                              false,
		"LISTEN_ADDR=:8080":                         false,
		"LISTEN_ADDR=[::]:8080":                     false,
		"URLS=http://+:80":                          false,
		"ALLOWED_HOSTS=*":                           false,
		"DATABASE_URL=sqlite:///data/db":            false,
		"BASE_URL=/shop":                            false,
		"PROXIES=10.0.0.0/8":                        false,
		"SENDER=info@example.com":                   false,
		"CONFIG=app.py":                             false,
		"USE_SERVER=true":                           false,
	} {
		files := map[string]string{"compose.yaml": webWith("environment: ['" + assignment + "']")}
		if got := compileFolder(t, "amber", files).Risks; len(got) > 0 != isRefused {
			t.Errorf("%s: got %+v", assignment, got)
		}
		if got := compileFolder(t, "prod", files).Risks; len(got) > 0 {
			t.Errorf("%s: production has %+v", assignment, got)
		}
	}
}

func TestInheritedValueNeedsItsOwnLine(t *testing.T) {
	const (
		live     = "URL=https://live.example.com\n"
		variable = "environment: {ORDERS: '${URL}'}"
		command  = "command: [serve, '--orders=${URL}']"
		refused  = "shop@staging inherits"
	)
	for name, test := range map[string]struct{ service, shared, own, override, want string }{
		"variable":       {service: variable, shared: live, want: refused},
		"same value":     {service: variable, shared: live, own: live},
		"other variable": {service: variable, shared: live, own: "OTHER=https://live.example.com", want: refused},
		"override":       {service: variable, shared: live, override: "environment: [ORDERS=https://live.example.com]"},
		"other override": {service: variable, shared: live, override: "environment: {A: b}", want: refused},
		"own host":       {service: variable, shared: "URL=https://${HOST}/a", own: "HOST=test.example.com"},
		"own path":       {service: variable, shared: "URL=https://10.0.0.1/${V}", own: "V=1", want: refused},
		"default":        {service: "environment: {A: '${URL:-http://a.test}'}", own: "URL=", want: refused},
		"no value":       {service: "environment: [URL]", shared: live, want: refused},
		"no value, own":  {service: "environment: [URL]", shared: live, own: live},
		"env_file":       {service: "env_file: .env", shared: live, want: refused},
		"own env_file":   {service: "env_file: .env", shared: live, own: live},
		"password":       {service: "environment: {PASSWORD: '${P}'}", shared: "P=hunter2", want: refused},
		"own password":   {service: "environment: {PASSWORD: '${P}'}", shared: "P=hunter2", own: "P=hunter2"},
		"own host, shared password": {
			service: "environment: {A: 'https://app:hunter2@${HOST}'}", own: "HOST=web", want: refused,
		},
		"password in a URL": {service: "environment: {A: 'postgres://app:${P}@web'}", shared: "P=a", own: "P=b"},
		"replica":           {service: "hostname: 'db-{{.Task.Slot}}', environment: {DB_HOST: db-1}"},
		"command":           {service: command, shared: live, want: "live.example.com"},
		"command, own line": {service: command, shared: live, own: live},
		"own command":       {service: command, shared: live, override: command},
	} {
		t.Run(name, func(t *testing.T) {
			wantRefusal(t, compileFolder(t, "staging", map[string]string{
				"compose.yaml":              webWith(test.service),
				".env":                      test.shared,
				"env/staging/.env":          test.own,
				"env/staging/jaco.yaml":     "files: [compose.yaml, override.yaml]",
				"env/staging/override.yaml": "services: {web: {" + test.override + "}}",
			}), test.want)
		})
	}
}

func TestRunningEnvironmentKeepsOnlyItsInheritedHost(t *testing.T) {
	compile := func(url string) *Deployment {
		return compileFolder(t, "staging", map[string]string{"compose.yaml": webWith("environment: {A: '" + url + "'}")})
	}
	running := compile("https://cdn.example.com/1")
	wantRefusal(t, compile("https://cdn.example.com/2"), "", running)
	wantRefusal(t, compile("https://live.example.com/1"), "inherits A=", running)
}

func TestInheritedAddressOutsideVariables(t *testing.T) {
	const hook = "[{command: 'wget https://orders.acme.com/register'}]"
	for _, test := range []struct{ service, override, want string }{
		{service: "command: [worker, --db-host, dbserver]", want: `"dbserver" in its command`},
		{service: "command: [worker, '--broker=mq.acme.ch:5672']", want: "mq.acme.ch"},
		{service: "entrypoint: [sh, -c, 'psql -h db.acme.com']", want: "db.acme.com"},
		{service: "command: 'app.py --host 0.0.0.0 --db-host=web --server --address :80 --url /a --addr $$IP'"},
		{service: "post_start: " + hook, want: "post_start: !override []` or another list in env/staging/override.yaml"},
		{service: "pre_stop: " + hook, override: "pre_stop: [{command: a}]", want: "orders.acme.com"},
		{service: "pre_stop: " + hook, override: "pre_stop: !override []"},
		{service: "pre_stop: " + hook, override: "pre_stop: !override " + hook},
		{service: "pre_stop: [{command: a, environment: {DB_HOST: sql}}]", want: `"sql" in its pre_stop`},
		{service: "extra_hosts: ['erp:203.0.113.7']", want: "203.0.113.7"},
		{service: "extra_hosts: {erp: '2001:db8::1'}", override: "extra_hosts: [erp=192.0.2.1]", want: "2001:db8::1"},
		{service: "extra_hosts: ['erp:203.0.113.7']", override: "extra_hosts: !override [erp=192.0.2.1]"},
		{service: "extra_hosts: ['a:127.0.0.1', 'b:host-gateway']"},
		{service: "environment: {A: 'http://a.test'}", want: "another value in env/staging/override.yaml;"},
	} {
		t.Run(test.service, func(t *testing.T) {
			wantRefusal(t, compileFolder(t, "staging", map[string]string{
				"compose.yaml":              webWith(test.service),
				"env/staging/jaco.yaml":     "files: [compose.yaml, override.yaml]",
				"env/staging/override.yaml": "services: {web: {" + test.override + "}}",
			}), test.want)
		})
	}
}

func TestInheritedAddressInFile(t *testing.T) {
	const live = "https://orders.acme.com/live"
	for _, test := range []struct {
		name, text string
		isRefused  bool
	}{
		{"app.ini", "[app]\norders_url = " + live, true},
		{"app.ini", "orders=" + live, true},
		{"app.yaml", "db:\n  host: db.acme.com", true},
		{"app.json", `{"a": 1, "dbHost": "10.0.0.5"}`, true},
		{"nginx.conf", "proxy_pass " + live + ";", true},
		{"orders", "url: " + live, true},
		{"nginx.conf", "server {\nproxy_pass http://backend;\nserver web:80;\nserver_name a.test;", false},
		{"app.ini", "# url = " + live + "\n; a, url = " + live + "\na = 1.5 # b, url = " + live, false},
		{"app.yaml", "docs_url: " + live + "\ntext: |\n  see " + live, false},
		{"app.json", `{"$schema": "` + live + `"}`, false},
		{"app.xml", "<a\n url=\"" + live + "\">", false},
		{"index.html", "url = " + live, false},
		{"start", "#!/bin/sh\nURL=" + live, false},
	} {
		mounted := map[string]string{"compose.yaml": webWith("volumes: ['./" + test.name + ":/a:ro']"), test.name: test.text}
		content := strconv.Quote(strings.ReplaceAll(test.text, "$", "$$"))
		inline := map[string]string{
			"compose.yaml": webWith("configs: ["+test.name+"]") + "\nconfigs: {" + test.name + ": {content: " + content + "}}",
		}
		for _, files := range []map[string]string{mounted, inline} {
			if got := compileFolder(t, "staging", files).Risks; len(got) > 0 != test.isRefused {
				t.Errorf("%v: got %+v", files, got)
			}
		}
		mounted["env/staging/"+test.name] = test.text
		wantRefusal(t, compileFolder(t, "staging", mounted), "")
	}
}

func TestPublicValueIsNoCredential(t *testing.T) {
	const variables = "# jaco:public\nMAPS_API_KEY=pk.4f9a1c\nDB_PASSWORD=hunter2\n"
	for service, want := range map[string]string{
		"env_file: .env": "inherits DB_PASSWORD",
		"environment: {API_KEY: '${MAPS_API_KEY}'}":           "",
		"environment: {\n API_KEY: pk.77aa # jaco:public\n }": "",
		"environment: {MAPS_API_KEY: pk.77aa}":                "(add it to `files` in env/staging/jaco.yaml)",
	} {
		files := map[string]string{"compose.yaml": webWith(service), ".env": variables}
		wantRefusal(t, compileFolder(t, "staging", files), want)
	}
}
