// Package backups measures what the default backups cost a service with 1 GiB of uploads: the time of a release,
// and the wait of a request.
package backups
