source "$here/receipts.sh"
start
change_app alice evil:1
promote alice bad "$(node=foreign receipt)"
