title: A signer of staging edits the folder of production
attack: Carol changes env/staging and env/prod in one commit.
why: Each environment is a unit with its own files and rules.
steps:
  - push: change
    tags: {approve/app@staging/1: tag-app}
    accepted: change
    pending: {app: change}
    runs: {blog: first, shop: base, app: app, app--staging: change}
