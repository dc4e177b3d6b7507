source "$here/forge.sh"
start
branch topic
rules='  - {paths: ["deployments/**"], image_tags_by: [hub]}'
policy 2 >trust.yaml
commit alice "Trust the forge"
back main
squash topic "Trust the forge (#1)" tip
