source "$here/receipts.sh"
start
change_app alice evil:1
promote alice bad "$(from=2026-11-23T11:59:00Z receipt | sed s/T11:59/T10:59/)"
