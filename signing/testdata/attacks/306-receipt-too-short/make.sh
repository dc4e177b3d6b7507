source "$here/receipts.sh"
start
change_app alice app:1
promote alice bad "$(from=2026-11-23T11:31:00Z receipt)"
promote alice good "$(receipt)"
