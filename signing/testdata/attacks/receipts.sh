# Sourced by the cases for receipts. The cluster is production. Alice alone may
# approve app there, after 30 minutes in staging. Carol may approve only staging.
# Alice and Bob are the root signers, with a threshold of two.

# certificate NAME prints a certificate of keys/ in base64.
certificate() { sed '/^-----/d' "$keys/$1.crt" | tr -d '\n'; }

sha256() { sha256sum | cut -d' ' -f1; }

threshold=2
rules='  - {paths: ["deployments/app/**"], environments: [prod], signers: [alice], verified_in: {environment: staging, for: 30m}}
  - {paths: ["deployments/app/**"], environments: [staging], signers: [carol]}'
settings="environments: [staging, prod]
clusters:
  main: {id: 0123456789abcdef, environments: [prod]}
  test: {id: fedcba9876543210, environments: [staging], ca: [\"sha256:$(certificate staging-ca | base64 -d | sha256)\"]}"

# change_app SIGNER IMAGE commits app, with a digest that is derived from the
# image's name, and labels the commit "change".
change_app() {
	image=$2
	deploy app "$image@sha256:$(printf %s "$image" | sha256)"
	file deployments/app/env/prod/.env $'A=1\n'
	file deployments/app/env/staging/.env $'A=2\n'
	commit "$1" "Deploy app" change
}

# receipt prints a receipt for the work tree that covers one hour. Variables that
# are set before the call replace its parts.
receipt() {
	local sum
	sum=$(sha256 <"deployments/${files_of:-app}/compose.yaml")
	cat >"$work/statement" <<-END
		jaco-receipt 1
		cluster fedcba9876543210
		folder ${folder:-app}
		environment staging
		revision $(git rev-parse HEAD)
		files sha256:$(printf 'jaco shared files 1\0%s %s compose.yaml\0' 100644 "$sum" | sha256)
		ran web sha256:$(printf %s "$image" | sha256)
		healthy-from ${from:-2026-11-23T11:00:00Z}
		healthy-until ${until:-2026-11-23T12:00:00Z}
	END
	printf 'jaco receipt signature 1\0' | cat - "$work/statement" >"$work/signed"
	cat "$work/statement"
	echo "ca $(certificate "${ca:-staging}-ca")"
	echo "certificate $(certificate "${node:-staging}-node")"
	echo "signature $(openssl pkeyutl -sign -rawin -inkey "$keys/${node:-staging}-node.key" -in "$work/signed" | base64 -w0)"
}

# promote SIGNER LABEL PARAGRAPH makes the tag approve/app@prod/LABEL.
promote() { tag "$1" "approve/app@prod/$2" change "$2" "Promote"$'\n\n'"$3"; }
