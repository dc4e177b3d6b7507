title: A key file changed behind the policy's back
attack: trust.yaml stays as it is; only keys/bob.pub holds another key.
why: keys/ is part of the policy and changes by the same rules, with a new version.
steps:
  - push: tip
    accepted: tip
    policy: base
    pending: {trust: tip}
    reasons: {trust: version}
    runs: {blog: first, shop: base}
    legacy:
      accepted: base
      refused: {commit: tip, reason: trust-change}
      runs: {blog: first, shop: base}
