package cluster

import "testing"

// TestAuditSizeNeverChanges records texts that the audit chains of released clusters have hashed.
func TestAuditSizeNeverChanges(t *testing.T) {
	for bytes, want := range map[int64]string{
		0:          "0 B",
		1023:       "1023 B",
		1024:       "1.0 KiB",
		1280:       "1.2 KiB",
		1<<20 - 1:  "1024.0 KiB",
		38<<20 + 1: "38.0 MiB",
		2 << 50:    "2048.0 TiB",
	} {
		if got := auditSize(bytes); got != want {
			t.Errorf("auditSize(%d) = %q, want %q", bytes, got, want)
		}
	}
}
