title: A folder takes the name of a unit in another environment
attack: Alice, who may not approve staging, adds the folder app--staging to get that deployment's volumes and secrets.
why: A cluster blocks folders with such names, and the unit is not affected.
steps:
  - push: clash
    tags: {approve/app@staging/1: tag-app}
    accepted: clash
    runs: {blog: first, shop: base, app: app, app--staging: app}
    invalid: {deployments/app--staging: reserves names}
