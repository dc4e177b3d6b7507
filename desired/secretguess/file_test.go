package secretguess

import (
	"fmt"
	"strings"
	"testing"
)

func TestFindInFile(t *testing.T) {
	const (
		compose = "compose.yaml"
		web     = "services:\n  web:\n    "
	)
	for _, c := range []struct{ name, text, want string }{
		{".env", "TZ=UTC\nexport DB_PASSWORD='a b' # note\r\n", "2 DB_PASSWORD=a b"},
		{".env", "# API_TOKEN=old\nSMTP_PASS: new\n", "1 API_TOKEN=old; 2 SMTP_PASS=new"},
		{"db.vars", "URL=postgres://${USER}:pw@db\n", "1 URL=postgres://${USER}:pw@db"},
		{".env", "WEBHOOK=https://c.test/T0a1b2c3d4e5f6g7h8\n", "1 WEBHOOK=https://c.test/T0a1b2c3d4e5f6g7h8"},
		{"my.cnf", "[client]\npassword = pw\n", "2 password=pw"},
		{"app.json", `{"db": {"password": "pw"}}`, "1 password=pw"},
		{"tls.key", "-----BEGIN PRIVATE KEY-----\nabc", "1 =-----BEGIN PRIVATE KEY-----\nabc"},
		{"broken.yaml", "a: [\nDB_PASSWORD: pw\n", "2 DB_PASSWORD=pw"},
		{compose, web + "environment: {A: b, DB_PASSWORD: 12345}", "3 DB_PASSWORD=12345"},
		{compose, web + "environment:\n      - A=b\n      - DB_PASSWORD=pw", "5 DB_PASSWORD=pw"},
		{compose, web + "environment: {A: '${API_KEY:-k1}', SECRET: '${B:-k2}'}", "3 API_KEY=k1; 3 SECRET=k2"},
		{compose, "x-common: &common\n  DB_PASSWORD: pw\n", "2 DB_PASSWORD=pw"},
		{compose, web + "command: [redis-server, --requirepass, pw]", "3 command=pw"},
		{compose, web + "healthcheck: {test: [CMD, mysqladmin ping -ppw]}", "3 test=pw"},
		{"jaco.yaml", "routes: [{request_headers: {Authorization: Bearer k1}}]", "1 Authorization=Bearer k1"},
		{compose, "configs:\n  a:\n    content: |\n      password = pw\n", "3 password=pw"},

		{".env", "A_URL=jdbc:postgresql://db/shop?user=app&password=pw&ssl=1\nB=Server=db;Password=x2", "1 A_URL=pw; 2 B=x2"},
		{".env", "JAVA_OPTS=-Xmx1g -Ddb.password=pw\nURL=postgres://app:ab/cd=@db", "1 JAVA_OPTS=pw; 2 URL=ab/cd="},
		{".env", "STRIPE_SK=sk_live_abcdefgh\nDB_PASSWORD='$ecret'", "1 STRIPE_SK=sk_live_abcdefgh; 2 DB_PASSWORD=ecret"},
		{compose, web + "command: [sh, -c, PGPASSWORD=pw psql]", "3 command=pw"},
		{compose, web + "command: curl -u admin:pw http://a", "3 command=pw"},
		{"settings.py", "DEBUG = 'x'\nSECRET_KEY = 'k1'\n", "2 SECRET_KEY=k1"},
		{"config.php", "define('DB_PASSWORD', 'pw');\n  'secret' => 'k1',", "1 DB_PASSWORD=pw; 2 secret=k1"},
		{"redis.conf", "port 1\nrequirepass pw\n", "2 password=pw"},
		{"init.sql", "CREATE ROLE a PASSWORD 'pw';\nCREATE USER b IDENTIFIED BY 'x2';", "1 PASSWORD=pw; 2 password=x2"},

		{".env", "# jaco:public\nA_KEY=a\nB_KEY=b # jaco:public\nC_KEY=c\n", "4 C_KEY=c"},
		{compose, web + "environment:\n      # jaco:public\n      A_KEY: a\n      B_KEY: b", "6 B_KEY=b"},

		{".env", "PASSWORD=\nA_KEY=${B}\nTLS_KEY=/etc/a.pem\nTOKEN_MINUTES=3600\nSECRET_API_TAG=1.2\n", ""},
		{"run.sh", "export PGPASSWORD=\"$(cat /run/secrets/db)\"\nTOKEN=$1\n", ""},
		{".env", "HOST_KEY=ssh-ed25519 AAAA\nJWT_KEY='-----BEGIN PUBLIC KEY-----'\n", ""},
		{"app.py", "password = read()\nconnect(password=password)\n", ""},
		{".env", "ACCESS_TOKEN_EXPIRE=3600\nTOKEN_ISSUER=shop\nCACHE_KEY=v2\nSSL_KEY=/certs/Server.key\n", ""},
		{".env", "URL=jdbc:pg://db?password=${PW}\nLINK=http://web:80/@ada\nOPTS=-Dallow.empty.password=true\n", ""},
		{"init.sql", "CREATE ROLE a PASSWORD '${PW}';\nCREATE ROLE b PASSWORD :'pw';", ""},
		{compose, web + "environment: [DB_PASSWORD, 'URL=pg://a:${PW}@db', 'B_KEY=${B:?set it}']", ""},
		{compose, web + "command: mysqladmin -P3306 --password=$$PW", ""},
		{compose, web + "secrets: [token]\nsecrets: {token: {environment: API_TOKEN}}", ""},
		{"jaco.yaml", "routes: [{auth: {basic: users}, tls: {secret: wildcard}}]", ""},
	} {
		var got []string
		for _, l := range FindInFile(c.name, c.text) {
			if !l.IsPublic {
				got = append(got, fmt.Sprintf("%d %s=%s", l.Line, l.Name, l.Value))
			}
		}
		if text := strings.Join(got, "; "); text != c.want {
			t.Errorf("%s with %q: got %q, want %q", c.name, c.text, text, c.want)
		}
	}
}

func FuzzFindInFile(f *testing.F) {
	f.Add("services:\r  a:\r    environment: [A_KEY='b]\n# TOKEN=\"")
	f.Fuzz(func(t *testing.T, text string) {
		for _, l := range append(FindInFile("a.yaml", text), FindInFile(".env", text)...) {
			if l.Line < 1 || l.Value == "" {
				t.Errorf("found %+v", l)
			}
		}
	})
}
