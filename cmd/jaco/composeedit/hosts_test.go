package composeedit

import (
	"strings"
	"testing"
)

func TestHostsReplace(t *testing.T) {
	hosts := Hosts{"shop.test": "qa.shop.test"}
	for _, form := range []string{
		"HOST", "https://HOST/a?b", "wss://HOST:443", "//HOST", ".HOST", "localhost,HOST,HOST", "https://HOST,https://HOST", `["HOST"]`,
		"https://user:${PASSWORD}@HOST", "Visit HOST.", "https://sso.test/?rd=https://HOST", "default-src 'self' HOST;", "https://HOST?to=a@b.test",
		`{"url":"https://HOST","mail":"a@shop.test"}`,
	} {
		if got, want := hosts.Replace(strings.ReplaceAll(form, "HOST", "Shop.test")), strings.ReplaceAll(form, "HOST", "qa.shop.test"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	for _, text := range []string{
		"myshop.test", "my-shop.test", "shop.test.uk", "shop.tests", "mail.shop.test", "qa.shop.test", "*.shop.test", "${TENANT}.shop.test",
		"Shop <first.last@shop.test>", "mailto:a@shop.test", "/var/www/shop.test", "s3://shop.test", "postgres://app@shop.test/db", "shop.test:5432",
	} {
		if got := hosts.Replace(text); got != text {
			t.Errorf("%q became %q", text, got)
		}
	}
}
