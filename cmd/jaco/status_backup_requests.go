package main

import (
	"fmt"
	"io"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
)

// renderBackupRequests prints one line per request and volume.
func renderBackupRequests(out io.Writer, st *status.Status, wide bool) error {
	if len(st.BackupRequests) == 0 {
		_, err := fmt.Fprintln(out, "No backup requests. To request a backup, push a signed tag backup/DEPLOYMENT/NAME, or set before_update: true (docs/data/backups.md#backups-on-demand).")
		return err
	}
	t := newTable(out, "VOLUME", "REQUEST", "SIGNER", "NODE", "STATE", "SAVED", "KEPT UNTIL", "REASON")
	for i := range st.BackupRequests {
		b := &st.BackupRequests[i]
		request := b.Tag
		if request == "" {
			request = fmt.Sprintf("%s %.12s", cluster.BeforeUpdate, b.Revision)
		}
		t.add(textCell(b.Deployment+"/"+b.Volume), textCell(request), textCell(b.Signer), textCell(b.Node), textCell(string(b.State)),
			textCell(timeText(b.SavedAt)), textCell(timeText(b.KeepUntil)), reasonCell(b.Reason, wide))
	}
	return t.flush()
}
