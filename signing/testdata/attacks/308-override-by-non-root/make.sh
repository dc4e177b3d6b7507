source "$here/receipts.sh"
rules=${rules/\[alice\]/[alice, carol]}
start
change_app alice evil:1
promote alice root 'Override-Verification: urgent'
promote carol bad 'Override-Verification: urgent'
