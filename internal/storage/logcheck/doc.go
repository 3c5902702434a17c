// Package logcheck inspects logs that are not open. It checks a log's directory and rebuilds derived files (check.go,
// epochs.go), reports the data that recovery truncates (truncation.go), removes corrupt batches (salvage.go), and
// prints any file (dump.go). Package inspect does the same for a whole data directory.
//
// It uses the file formats (internal/storage/logfile) but not the engine that writes them (internal/storage/seglog), so
// that a bug in one cannot hide a bug in the other.
package logcheck
