package desired

// MayMount reports whether a deployment with the given privileges may mount a host path.
func MayMount(privileges []string, hostPath string) bool {
	return cleanAbsolute(hostPath) && Options{Privileges: privileges}.grants(Need{Privilege: privilegeBind + hostPath, Below: true})
}
