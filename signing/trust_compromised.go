package signing

import "time"

// Compromised reports whether trust.yaml revokes the key with the given fingerprint as compromised.
func (t *Trust) Compromised(fingerprint string) bool {
	return t.compromised(fingerprint, time.Time{}) != nil
}
