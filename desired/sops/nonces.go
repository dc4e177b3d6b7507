package sops

// Nonces returns the nonces of the values below each top-level key. For a value in plaintext, it returns that value.
// SOPS keeps the nonce of an unchanged value, even if it replaces the data key. Equal nonces therefore suggest
// equal values, but do not prove it.
func (f *File) Nonces() map[string]string {
	nonces := make(map[string]string, len(f.root))
	for _, top := range f.root {
		var all []byte
		matchingPaths(branch{top}, func(_ []string, scalar item) bool {
			data, _ := scalarBytes(scalar.value) // empty for null
			if m := sealedForm.FindSubmatch(data); m != nil {
				data = m[2]
			}
			all = append(all, data...)
			return false
		})
		nonces[top.key] = string(all)
	}
	return nonces
}
