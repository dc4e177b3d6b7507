package node

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
)

// TestQuotasAreDocumented compares the table of quotas in docs/reference/limits.md with quotaOf.
func TestQuotasAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/limits.md")
	if err != nil {
		t.Fatal(err)
	}
	size := func(bytes int) string {
		if bytes >= mib {
			return fmt.Sprintf("%g MiB", float64(bytes)/mib)
		}
		return fmt.Sprintf("%g KiB", float64(bytes)/kib)
	}
	for name, kind := range map[string]cluster.CommandKind{
		"Replica reports":                          cluster.KindReportReplicas,
		"Volume and fencing reports":               cluster.KindReportVolumes,
		"Backup and move reports":                  cluster.KindReportBackup,
		"Events":                                   cluster.KindRecordEvents,
		"Certificates and their locks":             cluster.KindWriteCertificates,
		"Git objects from the embedded repository": cluster.KindPutObjects,
		"Tokens":     cluster.KindPutToken,
		"All others": cluster.KindUpdateNode,
	} {
		q := quotaOf(kind)
		row := fmt.Sprintf("| %s | %s | %d | %s | %g | %s |", name, size(q.maxSize), q.entryBurst, size(q.byteBurst), q.entryRate, size(int(q.byteRate)))
		if !strings.Contains(strings.ReplaceAll(string(page), ",", ""), row) {
			t.Errorf("docs/reference/limits.md lacks the row %s", row)
		}
	}
}
