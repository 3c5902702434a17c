// Package volume keeps a data directory in an object store. Changes to the directory are appended, in order, to a log
// of objects, and the local copy is only a cache. The state after a crash is always one that the directory actually
// had.
//
// A commit creates the next object of the log, which the store allows only if that name is free. A broker takes a
// volume over by creating the next object itself; this object is called a fence. The former owner's next commit then
// fails, because its name is taken. Ownership never depends on a clock.
//
// A volume consists of these objects:
//
//	log/{^n}             log position n, as 16 hexadecimal digits of its complement, so that the newest sorts first
//	part/{epoch}/{n}/{i} a part of a commit that is too large for one object
//	data/{epoch}/{i}     a pack: ranges of files, called pieces, that a checkpoint uploaded; or lists of pieces
//	base/{epoch}/{i}     a checkpoint: the list of all files and their pieces
//
// Each log object starts with a header (see head) that a takeover starts from. It identifies the owner, the latest
// checkpoint, and the last position that this checkpoint covers.
//
// A store has a level. Level 2 adds checksums to packs (block.go), and keeps the pieces of unchanged files out of
// checkpoints (list.go). Packs of level 1 remain in use after an upgrade. Level 3 differs from level 2 only in the
// headers, so an open volume can rise to it.
//
// From level 2 on, a store can have several volumes, each with its own log and owner. The objects of volume n > 0 are
// below v/{n}/. Such a volume starts from a checkpoint of its parent (split.go), and keeps using the packs of its
// ancestors.
//
// A volume whose headers name a database commits to that, and writes its log objects later; see tail.go.
//
// # Rules
//
//  1. A create is retried with the same bytes until its outcome is known. If the name is taken, the object is read: the
//     same bytes mean success, different bytes mean that the volume is lost, and a missing object means that the create
//     must be retried. A missing object never proves that an attempt has failed.
//  2. Fences are never deleted, because a former owner that wakes up after a year must still find its next name taken.
//  3. The newest log object is never deleted. A checkpoint takes effect when a log object refers to it, and only
//     positions before that object may be deleted.
//  4. A new owner lists the log after writing its fence. If the fence is not the newest object, the takeover has
//     failed: the name may have been free only because its earlier object was already deleted.
//  5. ConfirmOwnership checks that the next name is free. It never does so while the outcome of a commit is unknown,
//     because that commit's object may have been created and deleted again. A successful commit confirms ownership only
//     for the calls that started before its first attempt.
//  6. A broker that loses the volume cannot know whether its last commit took effect.
//  7. An owner never deletes objects of a later epoch, or objects whose names this package would not generate.
//  8. The local copy is not trusted. Names and sizes come from the file table (table.go), and every local read is
//     verified against checksums in memory (extent.go). If the copy differs, the volume fails, and the next owner
//     starts from the store. Verifying only uploads would not suffice: a wrong index or a missing file also leads to
//     wrong deletions, which are committed like any change.
//  9. A write is recorded whole or not at all, and a missing, truncated or corrupt object is an error that wraps
//     disk.ErrDamaged. A failure of the store or the local copy never appears as a missing file, a short file or a torn
//     write. An object that the store keeps failing to return is disk.ErrUnreadable.
//  10. A parent commits its split before it creates a child (Volume.Split).
//  11. A parent accepts no change and writes no checkpoint until all its children exist (Volume.completeSplit).
//  12. A volume deletes only its own objects, and spares those that its descendants need (sweeper.spare).
//
// Reading order: log.go, commit.go, fs.go, file.go, checkpoint.go, load.go, local.go, fetch.go, nearby.go, cache.go,
// sweep.go, garbage.go, split.go, descendants.go, erase.go, lifetime.go. The limits of waits for the store are in
// overdue.go, failing.go and release.go. The database is in tail.go, bundle.go, tailload.go, tailswitch.go,
// tailvoid.go, tailpurge.go, background.go, stream.go and movelog.go.
package volume
