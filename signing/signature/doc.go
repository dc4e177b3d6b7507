// Package signature parses public keys and verifies git's OpenPGP and SSH signatures. It does not use
// the clock, the disk or the network, and does not depend on the trust policy.
//
//   - [ParseKeys] and [ParseAllowedSigners] read keys, and reject weak keys.
//   - [Keyring.Verify] checks one signature. It accepts only canonical encodings, so that an attacker
//     without the key cannot give a signed commit a second id.
//
// The files key*.go handle keys, and the files signature_*.go handle the signature formats.
package signature
