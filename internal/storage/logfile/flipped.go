package logfile

import (
	"hash/crc32"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/batch"
)

// flippedBytesMax is the size of the largest batch that HasFlippedBit examines.
const flippedBytesMax = 8 << 20

// HasFlippedBit reports whether the invalid batch at pos, in a segment of the given size, is intact except for one bit.
// Such a batch was written completely, so it is corrupt and not torn.
func HasFlippedBit(f disk.File, pos, size int64) (bool, error) {
	at := pos % disk.SectorBytes
	b := make([]byte, at+min(size-pos, flippedBytesMax))
	if err := ReadFull(f, b[at:], pos); err != nil {
		return false, err
	}
	_, found := disk.Framing{HeadBytes: batch.HeaderSize, Check: checkBatch}.FlippedBit(b, int(at))
	return found, nil
}

func checkBatch(head, rest []byte) (bodyBytes int, syndrome uint32, ok bool) {
	const checksumEnd = 21
	h, err := batch.DecodeHeader(head)
	n := h.Size() - batch.HeaderSize
	if err != nil || n > int64(len(rest)) {
		return 0, 0, false
	}
	table := crc32.MakeTable(crc32.Castagnoli)
	return int(n), h.CRC ^ crc32.Update(crc32.Checksum(head[checksumEnd:], table), table, rest[:n]), true
}
