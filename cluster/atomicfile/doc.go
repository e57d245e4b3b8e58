// Package atomicfile writes a file under a temporary name and then renames it, so that a crash leaves either the old content or
// the new. The caller chooses the names and the permissions. The package does not know what the files mean.
package atomicfile
