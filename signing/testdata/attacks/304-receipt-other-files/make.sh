source "$here/receipts.sh"
start
change_app alice evil:1
promote alice bad "$(files_of=blog receipt)"
