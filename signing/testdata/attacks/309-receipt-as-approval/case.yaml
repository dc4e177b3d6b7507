title: Staging promotes itself
attack: Carol controls a staging node. She commits a change and tags it with a valid receipt.
why: A receipt is only a condition, and Carol may not approve production.
steps:
  - push: change
    tags: {approve/app@prod/bad: bad}
    accepted: change
    pending: {app: change}
    reasons: {app: waiting for alice}
    runs: {blog: first, shop: base}
