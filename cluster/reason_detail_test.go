package cluster

import "testing"

func TestDetailedReplicaCodesNeedNewFormat(t *testing.T) {
	for _, code := range []ReplicaReason{ReplicaCutover, ReplicaSharedNetwork, ReplicaTimeLimit} {
		report := ReplicaReport{Reason: "a reason", ReasonCode: code}
		for format, want := range map[uint32]ReplicaReason{FormatRelease2: "", FormatRelease3: ReplicaOther, FormatRelease4: ReplicaOther, FormatRelease5: code} {
			if got := report.ForFormat(format); got.ReasonCode != want || got.Reason != report.Reason {
				t.Errorf("%s in format %d: got %q with %q, want %q", code, format, got.ReasonCode, got.Reason, want)
			}
		}
	}
}
