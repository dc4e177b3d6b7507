source "$here/forge.sh"
start
deploy blog evil:1
commit hub "Update compose.yaml" proposed
git mv deployments/blog deployments/news
echo '# The news.' >>deployments/news/compose.yaml
commit alice "Rename blog" tip
