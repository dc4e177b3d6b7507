title: A change is promoted with a tag that is not for production
attack: Carol, who may approve only staging, changes a shared file and tags it for prod. Alice's tags name staging, or no environment.
why: An approval must name the environment, and its signer must be eligible there.
steps:
  - push: change
    tags: {approve/app@staging/1: tag-app, approve/app@prod/2: by-carol, approve/app@staging/2: for-staging, approve/app/2: bare, approve/all/2: bare-all}
    accepted: change
    pending: {app: change}
    runs: {blog: first, shop: base, app: app, app--staging: change}
  - push: change
    tags: {approve/app@prod/3: promote}
    accepted: change
    runs: {blog: first, shop: base, app: change, app--staging: change}
