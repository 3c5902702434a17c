package metrics

import "github.com/prometheus/client_golang/prometheus"

// Log holds the counters of the segmented log, one set per data directory.
type Log struct {
	Appends            prometheus.Counter   // batches written
	AppendedBytes      prometheus.Counter   // bytes of batches written
	AppendErrors       prometheus.Counter   // appends that failed and left no trace
	ReadBytes          prometheus.Counter   // bytes of batches read
	Rolls              prometheus.Counter   // new active segments
	SegmentsDeleted    prometheus.Counter   // segments dropped by retention or DeleteRecords
	Passes             prometheus.Counter   // passes of the committer
	Fsyncs             prometheus.Counter   // fdatasync and syncfs calls of the committer
	JournalRecords     prometheus.Counter   // passes that were made durable by the journal
	JournalBytes       prometheus.Counter   // bytes of these records, padding included
	JournalCheckpoints prometheus.Counter   // generations of the journal whose segments were synced
	FsyncSeconds       prometheus.Histogram // how long the sync of one pass took
	DirtyLogs          prometheus.Histogram // logs that shared one pass
	OpenFiles          prometheus.Gauge     // segment files held open
	SizeBytes          prometheus.Gauge     // of all loaded partitions, as of the last scrape
	FreeBytes          prometheus.Gauge     // free space of the data directory, as last looked up
	FreeBytesMin       prometheus.Gauge     // log.free.disk.min.bytes
	Refusing           prometheus.Gauge     // 1 while no records are appended
	RefusingState      prometheus.Gauge     // 1 while the states of groups, queues and transactions are rejected too
	Offline            prometheus.Gauge     // 1 after a failed fsync
	RecoveredBytes     prometheus.Counter   // tail bytes scanned, rewritten and fsynced at unclean starts
	TruncatedBytes     prometheus.Counter   // torn tail bytes cut at unclean starts
	MissingOffsets     prometheus.Counter   // offsets below a durable checkpoint that were not found on disk
	Losses             prometheus.Counter   // losses and corrupt batches whose offsets are not known
	DamageErrors       prometheus.Counter   // operations that found damage in the store of a cluster
	IndexRebuilds      prometheus.Counter   // segment indexes rebuilt from the log
	IndexWriteErrors   prometheus.Counter   // failed writes of derived index files
	BackgroundErrors   prometheus.Counter   // failed unlinks and other background work, retried later
	PendingDeleteDirs  prometheus.Gauge     // deleted partitions whose files are not unlinked yet
	Deleted            *Deleted
}

// NewLog makes the metrics of the segmented log and registers them.
func NewLog(reg prometheus.Registerer) *Log {
	counter := func(name, help string) prometheus.Counter {
		c := prometheus.NewCounter(prometheus.CounterOpts{Name: "ottla_log_" + name, Help: help})
		reg.MustRegister(c)
		return c
	}
	gauge := func(by combination, name, help string) prometheus.Gauge {
		return newCombined(reg, by, gaugeOpts("log", name, help))
	}
	histogram := func(name, help string, buckets []float64) prometheus.Histogram {
		h := prometheus.NewHistogram(prometheus.HistogramOpts{Name: "ottla_log_" + name, Help: help, Buckets: buckets})
		reg.MustRegister(h)
		return h
	}
	return &Log{
		Appends:            counter("appends_total", "Record batches written."),
		AppendedBytes:      counter("appended_bytes_total", "Bytes of batches written."),
		AppendErrors:       counter("append_errors_total", "Appends that failed and stored nothing."),
		ReadBytes:          counter("read_bytes_total", "Bytes of batches read."),
		Rolls:              counter("rolls_total", "Segments started."),
		SegmentsDeleted:    counter("segments_deleted_total", "Segments dropped by retention or DeleteRecords."),
		Passes:             counter("commit_passes_total", "Group commits of appends."),
		Fsyncs:             counter("fsyncs_total", "Syncs of the journal and segments."),
		JournalRecords:     counter("journal_records_total", "Group commits that used the journal."),
		JournalBytes:       counter("journal_bytes_total", "Bytes written, with padding."),
		JournalCheckpoints: counter("journal_checkpoints_total", "Releases of space after a sync of the segments."),
		FsyncSeconds:       histogram("fsync_seconds", "Duration of a group commit to disk or store.", prometheus.ExponentialBuckets(0.0001, 2, 16)),
		DirtyLogs:          histogram("commit_pass_logs", "Partitions per group commit.", prometheus.ExponentialBuckets(1, 4, 8)),
		OpenFiles:          gauge(sum, "open_files", "Segment files held open."),
		SizeBytes:          gauge(sum, "size_bytes", "Size of the loaded partitions' segments."),
		FreeBytes:          gauge(lowest, "free_bytes", "Free space for the data directory."),
		FreeBytesMin:       gauge(highest, "free_min_bytes", "Free space below which records are rejected, or 0."),
		Refusing:           gauge(highest, "appends_refused", "1 while records are rejected. /readyz gives the reason."),
		RefusingState:      gauge(highest, "state_appends_refused", "1 while a full disk also stops groups, queues and transactions."),
		Offline:            gauge(highest, "offline", "1 after a failed write or fsync in the data directory."),
		RecoveredBytes:     counter("recovered_bytes_total", "Bytes checked and rewritten after a crash."),
		TruncatedBytes:     counter("truncated_bytes_total", "Incomplete writes removed after a crash."),
		MissingOffsets:     counter("missing_offsets_total", "Durable offsets that are gone from the disk: data loss."),
		Losses:             counter("losses_total", "Findings of lost or corrupt records, except gaps."),
		DamageErrors:       counter("damage_errors_total", "Failures on a missing or corrupt store object."),
		IndexRebuilds:      counter("index_rebuilds_total", "Segment indexes rebuilt."),
		IndexWriteErrors:   counter("index_write_errors_total", "Failed writes of indexes, which can be rebuilt."),
		BackgroundErrors:   counter("background_errors_total", "Failed tasks, such as removing files."),
		PendingDeleteDirs:  gauge(sum, "pending_delete_directories", "Deleted partitions that still have files."),
		Deleted:            newDeleted(reg),
	}
}
