# Sourced by the cases in which the forge may propose changes.

policy() { usual "$1" | sed 's/class: forge,/class: forge, commits: propose,/'; }

# squash REV MESSAGE LABEL does what the forge's squash button does.
squash() {
	as hub merge -q --squash "$1" >/dev/null
	commit hub "$2" "$3"
}
