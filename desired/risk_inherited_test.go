package desired

import "testing"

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
