title: Staging uses a privilege of production
attack: Root granted app a privilege without naming an environment. Carol uses it in staging, on the nodes that run production.
why: Such a grant applies only in a cluster's first environment.
steps:
  - push: app
    tags: {approve/app@staging/1: tag-app}
    accepted: app
    runs: {blog: first, shop: base, app: app, app--staging: app}
  - push: change
    accepted: change
    runs: {blog: first, shop: base, app: app, app--staging: change}
    invalid: {app--staging: privileged}
