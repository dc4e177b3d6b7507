title: An edited receipt
attack: Alice lengthens the period in a real receipt.
why: The node's signature covers every line of the statement.
steps:
  - push: change
    tags: {approve/app@prod/bad: bad}
    accepted: change
    pending: {app: change}
    reasons: {app: signature or certificate is invalid}
    runs: {blog: first, shop: base}
