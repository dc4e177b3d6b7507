package commands

// checkEnvironmentAdd gives the shop a further environment with the printed commands. The environment needs a privilege.
// No existing service may restart.
func checkEnvironmentAdd(f *fleet) {
	const added = "shop--qa"
	f.requireCapability("SYS_PTRACE", shop)
	f.applyPatch("jaco status plan --patch")
	f.pushPolicy()
	f.land()
	before := f.containers()
	r := f.run(f.alice, "jaco bootstrap environment add shop qa")
	f.wantText(r, "Production does not restart.")
	f.followSteps(r, func() {})
	f.deployments = append(f.deployments, added)
	f.settle()
	f.approveWaiting()
	f.wantApproved(r)
	f.wantSame("the started services", []string{added + "/db", added + "/web"}, f.replacedSince(before), r)
}
