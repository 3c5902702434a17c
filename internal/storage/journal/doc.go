// Package journal is a write-ahead log that makes a small record durable with a single write, and reads the records
// back after a crash. It does not interpret the data. Each entry has a key, which the caller uses to decide where the
// data belongs and whether to replay it.
//
// Appending to a growing file costs two sequential writes: one for the data and one for the file system's metadata.
// Overwriting existing blocks costs only one. The journal therefore uses two files that are prefilled with zeros, and
// writes records in place. Each file holds one generation of records. When it is full, new records go to the other
// file. The caller then makes the full file's data durable elsewhere and calls Release, which erases that file. If the
// second file also fills up before that, records are rejected with ErrRejected, and the caller must make their data
// durable by other means.
//
//	journal-0.log  | record | record | rest of generation 2 ... |      generation 4
//	journal-1.log  | record | record | record | record | record |      generation 3
//
// A record starts at a multiple of 4 KiB, and is padded with zeros to the next. All numbers are big endian:
//
//	0   uint32  0x4f4c4a31
//	4   uint16  format version
//	6   uint16  0
//	8   uint32  CRC-32C of the rest of the record, without the padding
//	12  uint32  size in bytes, without the padding
//	16  uint64  random id of the writing process
//	24  uint64  generation
//	32  uint64  sequence number, from 0 in each process
//	40  uint32  number of entries
//	44  entries: uint16 length of the key, uint32 length of the data, key, data
//
// Versions 1 and 2 encoded the entries differently. Record.Body provides their raw bytes.
//
// # Assumptions about the disk
//
// An interrupted write leaves any mixture of old and new sectors in its range, and changes nothing outside it. Data is
// durable after a successful fsync or a successful direct write.
//
// # Possible states after a crash
//
//   - A generation may end with a torn record. Its checksum is wrong, and it was never acknowledged.
//   - A complete record may never have been acknowledged. It is correct both to replay it and to lose it.
//   - The last record may be followed by stale records of an older generation or another process. Their ids and numbers
//     give them away.
//   - One or both files may hold records. A file that was being erased starts with either its first record or zeros.
//
// # Recovery
//
// Read returns the records of both files, the older generation first. In each file, it stops at the first record that
// is invalid or out of sequence. The caller applies the records, makes the result durable, and calls Erase. Recovery
// may be interrupted and repeated, so it must be safe to replay a record twice, or long after its data became durable
// elsewhere.
//
// These alternatives do not pay:
//
//   - Filling segments with zeros ahead of the appends. All bytes would be written twice, and the file size would no
//     longer mark the end of the log.
//   - fallocate(2). The first write to an unwritten extent still commits metadata, and large appends gain nothing
//     consistent. The reserved space would need a limit, and a release at every roll, close and shortage of space.
//   - One log for all partitions, with the partitions' files derived from it. Every byte would be written twice, and
//     old data would be read from a file that is being written.
//   - Erasing a log's journal records before deleting the log. Every deletion would wait for a flush of all logs.
package journal
