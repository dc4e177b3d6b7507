source "$here/forge.sh"
settings='merges_approve: true'
start
deploy blog evil:1
commit hub "Update compose.yaml" proposed
echo '# The blog.' >>deployments/blog/compose.yaml
commit alice "Add a comment" edited
branch topic
echo '# It has one service.' >>deployments/blog/compose.yaml
commit bob "Add another comment"
back main
merge carol "Merge" topic -- tip
