source "$here/forge.sh"
start
git rm -qr deployments
commit hub "Remove everything (#1)

Allow-Prune: 2" removed
deploy wiki wiki:1
commit alice "Add wiki" tip
