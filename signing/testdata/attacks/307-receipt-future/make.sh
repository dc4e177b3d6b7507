source "$here/receipts.sh"
start
change_app alice evil:1
promote alice bad "$(until=2026-11-25T12:00:00Z receipt)"
