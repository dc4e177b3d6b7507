source "$here/forge.sh"
rules='  - {paths: ["deployments/blog/**"], image_tags_by: [hub]}'
start
deploy blog blog:2
deploy shop shop:2
commit hub "Update images (#1)" updated
deploy blog evil:2
commit hub "Update images (#2)" repository
deploy blog blog:3
echo '    command: [evil]' >>deployments/blog/compose.yaml
commit hub "Update images (#3)" command
sed -i s/blog:3/blog:4/ deployments/blog/compose.yaml
commit hub "Update images (#4)" tip
