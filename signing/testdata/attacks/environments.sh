# Sourced by the cases for environments. The cluster has prod and staging. Alice
# alone may approve prod, and carol alone may approve staging.

rules='  - {paths: ["deployments/app*/**"], environments: [prod], signers: [alice]}
  - {paths: ["deployments/app*/**"], environments: [staging], signers: [carol]}'
settings='environments: [staging, prod]
clusters: {main: {id: 0123456789abcdef, environments: [prod, staging]}}'

# variables DEPLOYMENT ENVIRONMENT TEXT writes an environment's .env.
variables() { file "deployments/$1/env/$2/.env" "$3"$'\n'; }

# start_app runs start, and deploys app in both environments.
start_app() {
	start
	deploy app app:1
	variables app prod A=1
	variables app staging A=1
	commit alice "Deploy app" app
	tag carol approve/app@staging/1 app tag-app
}
