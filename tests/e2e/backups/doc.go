// Package backups tests backup, restore and failover. Databases are backed up under constant
// writes, their nodes are lost, and their data is restored on other nodes. A database also
// lives through a full disk, with only the commands that the chat receives.
package backups
