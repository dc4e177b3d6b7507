# trust.yaml:7: merges_approve: expected true or false in lower case, got "True"
version: 1
root: {signers: [alice]}
signers:
  alice: {keys: [keys/alice.pub]}
  bob: {keys: [keys/bob.pub]}
merges_approve: True
