package audit

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
)

// TestPagedListEqualsWholeList compares a list that is printed in pages with the same list encoded
// at once.
func TestPagedListEqualsWholeList(t *testing.T) {
	for _, format := range []string{"json", "yaml"} {
		for _, count := range []uint64{0, 1, auditPageSize, auditPageSize + 1} {
			var got, want strings.Builder
			list, records := auditList{out: &got, output: format}, []cluster.AuditRecord{}
			for n := range count {
				records = append(records, cluster.AuditRecord{Number: n + 1, Message: "two\nlines]"})
				check(t, list.add(records[n]))
			}
			if len(list.page) >= auditPageSize {
				t.Errorf("%d records are held in memory", len(list.page))
			}
			check(t, list.close())
			_, err := cli.EncodeOutput(&want, format, records)
			if check(t, err); got.String() != want.String() {
				t.Errorf("%s with %d records differs", format, count)
			}
		}
	}
}

func TestLongListsDoNotWidenTheTable(t *testing.T) {
	var out strings.Builder
	records := []cluster.AuditRecord{{Number: 1, Deployment: "a,b" + strings.Repeat(",shop", 998)}, {Number: 2, Deployment: "a,b"}}
	check(t, PrintRecords(&out, records, "wide", true))
	if !strings.Contains(out.String(), "a,b and 998 more") || out.Len() > 400 {
		t.Errorf("output:\n%s", out.String())
	}
}
