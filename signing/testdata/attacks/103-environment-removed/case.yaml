title: The folder for staging is removed to start a deployment in production
attack: Alice writes a deployment for staging only. Carol removes env/staging on that branch and merges it, so that the folder has no environments.
why: A signature on a commit does not count in an environment in which the commit's folder does not run.
steps:
  - push: merged
    accepted: merged
    pending: {app: merged}
    runs: {blog: first, shop: base}
