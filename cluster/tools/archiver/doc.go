// Package archiver writes a continuous archive: the log from the archive feed, and periodic base backups.
package archiver
