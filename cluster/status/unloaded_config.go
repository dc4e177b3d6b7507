package status

import "fmt"

// unloadedConfigWarning returns a warning if the answering node's jacod.yaml has changed since jacod started, or "".
func unloadedConfigWarning(soft *Soft) string {
	if soft.UnloadedConfig == "" {
		return ""
	}
	return fmt.Sprintf("node %s: jacod has not loaded the changes in %s\n"+
		"Run `systemctl restart jacod` on that node. Changes to wireguard, edge and ingress settings also need a restart of jacod-edge.",
		soft.Node, soft.UnloadedConfig)
}
