package logfile

import (
	"encoding/binary"
	"errors"

	"ottla/internal/base/disk"
)

const (
	// TxnEntryBytes is the size of a .txnindex entry: an int16 version (0), then the producer id, first offset, last
	// offset and last stable offset as int64, all big endian.
	TxnEntryBytes = 2 + 4*8
	// txnBufferBytes is the size of the write buffer for a .txnindex.
	txnBufferBytes = 1024 * TxnEntryBytes
)

// AbortedTxn describes an aborted transaction. It is an entry of a .txnindex.
type AbortedTxn struct {
	ProducerID  int64
	First, Last int64 // offsets of the first batch and of the abort marker
	Stable      int64 // the last stable offset after the marker
}

func (t AbortedTxn) append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint16(dst, 0)
	for _, n := range []int64{t.ProducerID, t.First, t.Last, t.Stable} {
		dst = binary.BigEndian.AppendUint64(dst, uint64(n))
	}
	return dst
}

// DecodeAbortedTxn decodes the entry at the start of b.
func DecodeAbortedTxn(b []byte) (version int16, t AbortedTxn) {
	at := func(i int) int64 { return int64(binary.BigEndian.Uint64(b[2+8*i:])) }
	return int16(binary.BigEndian.Uint16(b)), AbortedTxn{ProducerID: at(0), First: at(1), Last: at(2), Stable: at(3)}
}

// WriteTxnIndex atomically writes a .txnindex with the transactions that the callback passes to add. If there are none,
// it creates no file.
func WriteTxnIndex(fsys disk.FS, name string, each func(add func(AbortedTxn) error) error) error {
	w := txnIndexWriter{fs: fsys, name: name}
	return w.finish(each(w.add))
}

// txnIndexWriter writes buffered entries to a temporary file.
type txnIndexWriter struct {
	fs   disk.FS
	name string
	file disk.File // nil until the first write
	size int64
	buf  []byte
}

func (w *txnIndexWriter) add(t AbortedTxn) error {
	w.buf = t.append(w.buf)
	if len(w.buf) < txnBufferBytes {
		return nil
	}
	return w.flush()
}

func (w *txnIndexWriter) flush() (err error) {
	if w.file == nil {
		if w.file, err = w.fs.Create(w.name + TempSuffix); err != nil {
			return err
		}
	}
	if _, err := w.file.WriteAt(w.buf, w.size); err != nil {
		return err
	}
	w.size += int64(len(w.buf))
	w.buf = w.buf[:0]
	return nil
}

func (w *txnIndexWriter) finish(err error) error {
	if err == nil && len(w.buf) > 0 {
		err = w.flush()
	}
	if w.file == nil {
		return err
	}
	if err == nil {
		err = w.file.Sync()
	}
	err = errors.Join(err, w.file.Close())
	if err == nil {
		err = w.fs.Rename(w.name+TempSuffix, w.name)
	}
	if err != nil {
		_ = w.fs.Remove(w.name + TempSuffix) // if this fails, recovery removes the file
	}
	return err
}
