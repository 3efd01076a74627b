// Package backup tests kbroker backup and kbroker restore with the built program: under load, with brokers and backups
// that are killed, for one broker and for three, to directories, streams and a real S3 server.
//
// KBROKER_BACKUP_ROUNDS sets how many backups are created and restored under load; 3 by default. KBROKER_BACKUP_COST=1
// measures how a backup affects running clients.
package backup
