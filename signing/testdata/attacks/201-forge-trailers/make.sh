source "$here/forge.sh"
start
deploy blog evil:1
commit hub "Change of blog (#1)" proposed
approve hub proposed blog all -- tip
