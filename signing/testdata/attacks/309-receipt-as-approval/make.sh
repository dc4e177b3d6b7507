source "$here/receipts.sh"
start
change_app carol evil:1
promote carol bad "$(receipt)"
