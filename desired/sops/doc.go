// Package sops reads and writes files encrypted with SOPS. It lists a file's keys and recipients without a
// decryption key. Given the data key, it decrypts the file and verifies its MAC.
//
// The package follows these rules:
//
//   - It does no I/O. A file cannot make it contact a key service, read a key file or environment
//     variable, or run a command. The caller wraps and unwraps the data key, and supplies randomness
//     and the time. Only age recipients are exposed.
//   - It returns plaintext only if the whole file is authentic. A value that was changed, moved,
//     added or removed without SOPS causes ErrTampered.
//   - Unknown metadata fields are refused, because they might change how values must be read.
//   - Errors and String methods never include a value from the file, encrypted or not.
//   - Input is untrusted, and its size and depth are bounded, as in package desired.
//
// The official SOPS packages are not used, because they link the clients of all cloud key services
// and search the environment and home directories for keys. testdata contains files created by
// SOPS, and their expected plaintext.
package sops
