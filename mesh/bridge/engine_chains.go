package bridge

import "regexp"

// missingChain matches the errors of iptables-nft and iptables-legacy about a chain that does not
// exist. The engine passes them on as text, and its API has no error code for them.
var missingChain = regexp.MustCompile(`Chain 'DOCKER[^']*' does not exist|No chain/target/match by that name`)

// explainCreateError returns the reason for a network that the engine did not create. The engine
// creates its iptables chains only at startup, and "nft flush ruleset" removes them.
func explainCreateError(err error) string {
	message := engineMessage(err)
	if missingChain.MatchString(message) {
		return "Docker's iptables chains are missing, probably after a firewall reload: restart Docker with `systemctl restart docker` (" + message + ")"
	}
	return "cannot create the Docker network: " + message
}
