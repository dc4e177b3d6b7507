package signing

import (
	"fmt"
	"strings"
	"testing"
)

func parseReserved(section string) (*Trust, error) {
	return ParseTrust([]byte(`version: 1
root: {signers: [alice]}
signers: {alice: {keys: ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAILnD073/LaAZGfGollySDp+0KxgKGpTLRmdpbBSpb/Q6"]}}
environments: [staging, prod]
reserved: `+section+"\n"), nil)
}

func TestReservedNames(t *testing.T) {
	trust, err := parseReserved(`{prod: {domains: ["*.example.com", shop.example.org], ports: [443, 8000-8099]}, staging: {domains: ["*.staging.example.com", test.example.com]}}`)
	if err != nil {
		t.Fatal(err)
	}
	shared := Position{Environments: []string{"prod", "staging"}}
	prod, staging := trust.For(shared, "shop"), trust.For(shared, "shop--staging")
	for domain, want := range map[string]string{
		"shop.example.com": "prod", "a.b.example.com": "prod", "*.example.com": "prod", "*.b.example.com": "prod", "staging.example.com": "prod",
		"test.example.com": "staging", "shop.staging.example.com": "staging", "*.staging.example.com": "staging",
		"shop.example.org": "prod", "*.example.org": "prod",
		"example.com": "", "badexample.com": "", "a.shop.example.org": "", "*.org": "",
	} {
		// Only the environment that does not own the domain gets an answer.
		if got := prod.DomainOwner(domain) + staging.DomainOwner(domain); got != want {
			t.Errorf("%s belongs to %q, want %q", domain, got, want)
		}
	}
	for port, want := range map[uint16]string{0: "", 443: "prod", 7999: "", 8000: "prod", 8099: "prod", 8100: ""} {
		if got := prod.PortOwner(port) + staging.PortOwner(port); got != want {
			t.Errorf("port %d belongs to %q, want %q", port, got, want)
		}
	}
	if separate := trust.For(Position{Environments: []string{"staging"}}, "shop"); separate.PortOwner(443) != "" || separate.DomainOwner("shop.example.com") != "" {
		t.Error("production's reservations apply on a cluster without production")
	}
	if RulesFleetSize.checkPolicy(trust) == nil {
		t.Error("older rules accept the section, although older nodes refuse it")
	}
}

func TestInvalidReservations(t *testing.T) {
	for section, want := range map[string]string{
		`{test: {ports: [1]}}`:                                      `environment "test" is not declared`,
		`{prod: {port: [1]}}`:                                       `unknown field`,
		`{prod: {domains: [Shop.example.com]}}`:                     "expected a lower-case domain",
		`{prod: {domains: ["*"]}}`:                                  "expected a lower-case domain",
		`{prod: {domains: [a.test]}, staging: {domains: [a.test]}}`: "a.test is already reserved for prod",
		`{prod: {ports: [0]}}`:                                      "expected a port",
		`{prod: {ports: [65536]}}`:                                  "expected a port",
		`{prod: {ports: [90-80]}}`:                                  "expected a port",
		`{prod: {ports: [53/udp]}}`:                                 "expected a port",
		`{prod: {ports: [80-90]}, staging: {ports: [70-80]}}`:       "port 80 is already reserved for prod",
	} {
		if _, err := parseReserved(section); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", section, err, want)
		}
	}
}
